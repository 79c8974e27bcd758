import {html} from './vendor/htm-preact.js';
import {number, parseTimestamp, seconds} from './console.js';
import {usePolled} from './poll.js';
import {Charts} from './charts.js';
import {RecentEvents, eventsQuery} from './events.js';
import {bytes, count, duration, percent} from './format.js';
import {Topology, inService} from './topology.js';

// statusQueries are polled together on every view. None of them contacts a node or visits every client.
const statusQueries = {
  health: 'SELECT * FROM pool_health',
  nodes: 'SELECT *, now() - since AS age FROM pool_node_states',
  receivers: `SELECT *, strpos(application_name, (SELECT setting FROM pool_settings WHERE name = 'wal.name')) = 1 AS is_store
    FROM pool_replication WHERE role = 'receiver'`,
  loads: 'SELECT * FROM pool_load',
  members: 'SELECT * FROM pool_fleet',
  clients: 'SELECT state, sum(count) AS count, max(longest_wait) AS longest_wait FROM pool_clients GROUP BY state',
  fullestPool: 'SELECT * FROM pool_saturation LIMIT 1',
  cache: 'SELECT * FROM pool_cache_stats',
  events: eventsQuery(30),
  state: `SELECT now() AS now, bool_or(key = 'active' AND value = 'no') AS paused FROM state`,
};
export const statusQuery = Object.values(statusQueries).join('; ');

// statusOf names the results of statusQuery.
export function statusOf({tables}) {
  const status = Object.fromEntries(Object.keys(statusQueries).map((name, i) => [name, tables[i]]));
  return {...status, now: parseTimestamp(status.state[0].now) / 1000, paused: status.state[0].paused === 't'};
}

// sampleOf converts a row of pool_history. An interval without requests has no latency.
function sampleOf(h) {
  const latency = value => seconds(value) || null;
  return {at: parseTimestamp(h.at) / 1000, transactions: +h.transactions, onPrimary: +h.on_primary, onStandbys: +h.on_standbys, errors: +h.errors,
    p50: latency(h.p50), p99: latency(h.p99), standbyShare: number(h.standby_share), clients: +h.clients, active: +h.active, waiting: +h.waiting,
    saturation: +h.saturation, lag: seconds(h.behind), lagBytes: number(h.behind_bytes), hasPrimary: h.has_primary === 't'};
}

// currentSample combines the rates of the last interval with the values that are known right now.
function currentSample(status, last) {
  const clients = state => +(status.clients.find(c => c.state === state)?.count ?? 0);
  const lagging = status.nodes.filter(n => n.behind_bytes !== null);
  const highest = value => lagging.length ? Math.max(...lagging.map(value)) : null;
  return {...last, at: status.now, clients: status.clients.reduce((sum, c) => sum + +c.count, 0), active: clients('active'), waiting: clients('waiting'),
    loggingIn: clients('login'), saturation: +(status.fullestPool[0]?.saturation ?? 0), lag: highest(n => seconds(n.behind)), lagBytes: highest(n => +n.behind_bytes),
    hasPrimary: status.nodes.some(n => n.role === 'primary' && inService(n))};
}

export function Overview({status}) {
  const [history = []] = usePolled('SELECT * FROM pool_history', 5000).tables ?? [];
  // A fleet's leader answers these queries, so they must not delay the verdict.
  const operations = usePolled('SELECT * FROM pool_failover; SELECT * FROM pool_recovery WHERE ended IS NULL', 2000);
  const [changes = [], recoveries = []] = operations.tables ?? [];
  const samples = history.map(sampleOf).filter(s => s.at < status.now), now = currentSample(status, samples.at(-1));
  return html`
    <${RecentEvents} events=${status.events}/>
    <${Figures} now=${now} status=${status}/>
    <${Topology} nodes=${status.nodes} loads=${status.loads} receivers=${status.receivers} members=${status.members} recoveries=${operations.error ? [] : recoveries}
      failoverPaused=${status.health.some(f => f.command === 'RESUME FAILOVER')}/>
    <${Charts} samples=${samples} now=${now} changes=${changes.filter(c => c.state === 'done' && c.kind)}/>`;
}

// Figures shows the current numbers. A figure is highlighted only if the verdict names the same problem.
function Figures({now, status}) {
  const [pool] = status.fullestPool, wait = seconds(status.clients.find(c => c.state === 'waiting')?.longest_wait);
  const interval = now.transactions === undefined ? 'measuring …' : 'last 10 s';
  const reported = test => status.health.some(f => f.severity !== 'info' && test(f));
  const figures = [
    ['Transactions/s', count(now.transactions), now.errors > 0 ? `${count(now.errors)} errors/s` : interval],
    ['Latency p50', duration(now.p50), interval],
    ['Latency p99', duration(now.p99), interval],
    ['Reads on standbys', percent(now.standbyShare), interval],
    ['Clients active', count(now.active), `of ${count(now.clients)} connected`],
    ['Clients waiting', count(now.waiting), wait ? `longest ${duration(wait)}` : now.loggingIn ? `${count(now.loggingIn)} logging in` : 'none queued', wait >= 1],
    ['Pool saturation', percent(now.saturation), pool ? `${pool.active} of ${pool.size} on node ${pool.node_id}` : 'no open pool', reported(f => f.finding.includes('is exhausted'))],
    ['Replication lag', duration(now.lag), now.lag !== null ? `${bytes(now.lagBytes)} of WAL` : now.hasPrimary ? 'no standby' : 'no primary', reported(f => /^(replication lags|WAL replay is paused)/.test(f.finding))],
  ];
  return html`<dl class="card figures" aria-label="Current figures">${figures.map(([label, value, detail, alarming]) => html`
    <div key=${label} class=${alarming ? 'alarming' : ''}><dt>${label}</dt><dd>${value}</dd><dd class="faint">${detail}</dd></div>`)}
    ${status.cache.map(c => html`<div class=${'wide' + (c.active === 't' ? '' : ' alarming')}><dt>Result cache</dt><dd class="faint">${cacheSummary(c)}</dd></div>`)}</dl>`;
}

// cacheSummary describes the row of pool_cache_stats.
function cacheSummary(c) {
  const use = `${percent(+c.hit_ratio)} of ${count(+c.hits + +c.misses)} cacheable reads were hits, which saved the nodes ${duration(seconds(c.time_saved))}`;
  return `${c.active === 't' ? '' : 'Not in use at the moment. '}${use}. ${bytes(+c.used_bytes)} of ${bytes(+c.size_bytes)} used.`;
}
