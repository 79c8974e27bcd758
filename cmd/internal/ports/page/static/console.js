// This module sends SQL to the console and parses its responses. See the documentation of package page.

// streamQuery sends SQL to the console and calls onLine for each line of the response as it arrives.
async function streamQuery(sql, onLine, signal) {
  const response = await fetch('/page/query', {method: 'POST', body: sql, signal});
  if (!response.ok) throw Object.assign(new Error((await response.json()).error), {loggedOut: response.status === 401});
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let last = {};
  for (let rest = ''; ;) {
    const {value, done} = await reader.read();
    if (done) break;
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    for (const line of lines) onLine(last = JSON.parse(line));
  }
  if (!last.done && !last.error) throw new Error('the connection to pgherd ended before the response was complete');
}

// queryTables returns one array of row objects for each statement in sql that returns rows.
export async function queryTables(sql, signal) {
  const all = [];
  let columns = [];
  await streamQuery(sql, line => {
    if (line.error) throw Object.assign(new Error(line.error), {code: line.code, hint: line.hint});
    if (line.columns) { columns = line.columns; all.push([]); }
    if (line.row) all.at(-1).push(Object.fromEntries(line.row.map((value, i) => [columns[i], value])));
  }, signal);
  return all;
}

// runCommand executes a command and calls onNotice for each progress notice. It resolves to the error, or to null.
export async function runCommand(sql, onNotice, signal) {
  let error = null;
  await streamQuery(sql, line => {
    if (line.notice) onNotice(line.notice);
    if (line.error) error = line;
  }, signal);
  return error;
}

export async function post(path, body) {
  const response = await fetch('/page/' + path, {method: 'POST', body: JSON.stringify(body ?? {})});
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.error);
  return answer;
}

export async function session() { return (await fetch('/page/session')).json(); }

// literal quotes text as an SQL string.
export const literal = text => `'${text.replaceAll("'", "''")}'`;

// inCluster returns SQL that runs in the named cluster, or in the default cluster if name is empty.
export const inCluster = (name, sql) => name ? `SET pgherd.cluster = ${literal(name)}; ${sql}` : sql;

// number converts a value to a number, and keeps NULL.
export const number = text => text === null || text === undefined ? null : +text;

// seconds converts a PostgreSQL interval to a number of seconds, and keeps NULL.
export function seconds(interval) {
  if (interval === null || interval === undefined) return null;
  const m = /^(?:(\d+) days? ?)?(?:(\d+):(\d+):([\d.]+))?$/.exec(interval);
  return m ? (+(m[1] ?? 0) * 24 + +(m[2] ?? 0)) * 3600 + +(m[3] ?? 0) * 60 + +(m[4] ?? 0) : 0;
}

// parseTimestamp converts a PostgreSQL timestamptz to a Date.
export const parseTimestamp = text => new Date(text.replace(' ', 'T').replace(/([+-]\d\d)$/, '$1:00'));
