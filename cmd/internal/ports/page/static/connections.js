import {html} from './vendor/htm-preact.js';
import {seconds} from './console.js';
import {ActionButton} from './action.js';
import {count, duration, percent} from './format.js';
import {Table, numberColumn} from './table.js';

const interval = value => duration(seconds(value));
const textColumn = (label, field) => ({label, order: field, cell: row => row[field] ?? '–'});
const nodeColumn = {label: 'Node', order: 'node_id', cell: row => row.node_id === null ? '–' : 'node ' + row.node_id};

const poolColumns = [
  textColumn('Database', 'database'), textColumn('User', 'username'), nodeColumn,
  {label: 'Saturation', kind: 'number', order: 'saturation', cell: p => html`<span class=${'gauge' + (+p.saturation === 1 ? ' full' : '')}>
    <span style=${{width: percent(p.saturation)}}></span></span><span class="share">${percent(p.saturation)}</span>`},
  numberColumn('Size', 'size'), numberColumn('Active', 'active'), numberColumn('Idle', 'idle'),
  {...numberColumn('Clients waiting', 'waiting'), cell: p => html`<span class=${+p.waiting > 0 ? 'warn' : ''}>${count(p.waiting)}</span>`},
];

export const Pools = () => html`<${Table} title="Pools" note="server connections of each database and user on each node"
  select="SELECT * FROM pool_saturation" columns=${poolColumns} sortedBy="Saturation" search=${['database', 'username']}
  rowKey=${['database', 'username', 'node_id']} empty="No client has needed a server connection yet."/>`;

const describeClient = c => [c.application_name, c.client_addr ?? 'local socket'].filter(Boolean).join(' · ');

// urgency sorts the clients that are idle in a transaction first, then the others that hold server connections, then those
// that wait for one.
const urgency = `CASE WHEN state = 'active' AND activity LIKE 'idle in%' THEN 4 WHEN state = 'active' THEN 3 WHEN state = 'waiting' THEN 2
  WHEN state = 'login' THEN 1 ELSE 0 END`;

function State({client: c}) {
  const text = c.state === 'waiting' ? `queued for ${interval(c.waiting)}` : c.activity ?? c.state;
  const tone = c.state === 'waiting' || c.blocked_by || text.startsWith('idle in') ? 'degraded' : text === 'active' ? 'healthy' : 'unknown';
  return html`<span class=${'state ' + tone}>${text.replace(' (aborted)', '')}</span>
    <small>${text.endsWith('(aborted)') ? 'aborted' : c.wait_event && `${c.wait_event_type}: ${c.wait_event}`}</small>
    <small>${c.blocked_by && `blocked by ${c.blocked_by}`}</small>`;
}

const clientColumns = [
  {label: 'Client', kind: 'wide', order: 'id', cell: c => html`<b>client ${c.id}</b><small>${describeClient(c)}</small>`},
  textColumn('Database', 'database'), textColumn('User', 'username'),
  {label: 'State', kind: 'activity', order: urgency, cell: c => html`<${State} client=${c}/>`},
  {...nodeColumn, cell: c => html`${nodeColumn.cell(c)}<small>${c.backend_pid && `process ${c.backend_pid}`}</small>`},
  textColumn('Pinned by', 'pin'),
  {label: 'Statement', kind: 'wide', order: 'query', cell: c => c.query && html`<code title=${c.query}>${c.query}</code>`},
  {label: 'Last request', kind: 'number', order: 'now() - request_time', cell: c => c.age === null ? '–' : interval(c.age) + ' ago'},
  {label: '', kind: 'buttons', cell: c => html`<${ActionButton} command=${'KILL CLIENT ' + c.id} label="Disconnect"
    about=${`${c.username} on ${c.database} · ${describeClient(c)}`}/>`},
];

export const Clients = () => html`<${Table} title="Clients" note="a client that is idle in a transaction shows its last statement" period=${5000}
  select="SELECT *, now() - request_time AS age FROM pool_sessions" columns=${clientColumns} sortedBy="State"
  search=${['database', 'username', 'application_name', 'client_addr', 'state', 'activity', 'wait_event', 'pin', 'query', 'id::text', 'backend_pid::text']}
  rowKey=${['id']} thenBy="request_time" empty="No client is connected."/>`;
