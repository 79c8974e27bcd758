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

// urgency sorts the clients that hold server connections before those that wait for them, and both before idle ones.
const urgency = `CASE state WHEN 'active' THEN 3 WHEN 'waiting' THEN 2 WHEN 'login' THEN 1 ELSE 0 END`;

const clientColumns = [
  {label: 'Client', kind: 'wide', order: 'id', cell: c => html`<b>client ${c.id}</b><small>${describeClient(c)}</small>`},
  textColumn('Database', 'database'), textColumn('User', 'username'),
  {label: 'State', order: urgency, cell: c => html`<span class=${'state ' + ({active: 'healthy', waiting: 'degraded'}[c.state] ?? 'unknown')}>${c.state}</span>`},
  nodeColumn, textColumn('Pinned by', 'pin'), numberColumn('Waiting', 'waiting', interval),
  {label: 'Last request', kind: 'number', order: 'now() - request_time', cell: c => c.age === null ? '–' : interval(c.age) + ' ago'},
  {label: '', kind: 'buttons', cell: c => html`<${ActionButton} command=${'KILL CLIENT ' + c.id} label="Disconnect"
    about=${`${c.username} on ${c.database} · ${describeClient(c)}`}/>`},
];

export const Clients = () => html`<${Table} title="Clients" note="an active client holds a server connection" period=${5000}
  select="SELECT *, now() - request_time AS age FROM pool_sessions" columns=${clientColumns} sortedBy="State"
  search=${['database', 'username', 'application_name', 'client_addr', 'state', 'pin', 'id::text']} rowKey=${['id']} thenBy="request_time" empty="No client is connected."/>`;
