import {html, useContext} from './vendor/htm-preact.js';
import {seconds} from './console.js';
import {Scope} from './poll.js';
import {ActionButton} from './action.js';
import {bytes, count, duration, plural, sentence} from './format.js';

export const inService = node => node.status === 'up' || node.status === 'waiting';

// arrange orders the nodes and the WAL receivers so that each follows the node from which it streams, and
// gives each its depth in that tree.
function arrange(nodes, receivers) {
  const primary = nodes.find(n => n.role === 'primary'), rows = [], placed = new Set();
  const upstreamOf = n => n.upstream ?? (n.replication_state ? primary?.node_id : null);
  const place = (node, depth) => {
    if (placed.has(node)) return;
    placed.add(node);
    rows.push({node, depth});
    if (!inService(node)) return;
    nodes.filter(n => upstreamOf(n) === node.node_id).forEach(n => place(n, depth + 1));
    receivers.filter(r => r.upstream === node.node_id).forEach(receiver => rows.push({receiver, depth: depth + 1}));
  };
  [primary, ...nodes.filter(n => upstreamOf(n) === null), ...nodes].filter(Boolean).forEach(n => place(n, 0));
  return rows;
}

// Topology shows the nodes, the other receivers of the primary's WAL, and the members of the fleet.
export function Topology({nodes, loads = [], receivers = [], members = [], recoveries = [], failoverPaused}) {
  const {managed} = useContext(Scope);
  const hasPrimary = nodes.some(n => n.role === 'primary' && inService(n));
  return html`<section class="card topology" aria-labelledby="topology">
    <div class="title"><h2 id="topology">Topology</h2>
      ${managed && nodes.length > 1 && html`<${ActionButton} command=${failoverPaused ? 'RESUME FAILOVER' : 'PAUSE FAILOVER'}/>`}</div>
    <div class="row labels" aria-hidden="true"><span>Node</span><span>Role</span><span>State</span><span>Lag</span><span>Reads</span><span>Timeline</span></div>
    <ul>${arrange(nodes, receivers).map(({node, receiver, depth}, i) => node
      ? html`<${Node} key=${node.node_id} node=${node} depth=${depth} hasPrimary=${hasPrimary} load=${loads.find(l => l.node_id === node.node_id)}
          recovery=${recoveries.find(r => r.node_id === node.node_id)}/>`
      : html`<${Receiver} key=${'receiver' + i} receiver=${receiver} depth=${depth}/>`)}</ul>
    ${members.length > 0 && html`<ul class="members" aria-label="Fleet members">${members.map(m => html`<${Member} key=${m.name} member=${m}/>`)}</ul>`}
  </section>`;
}

const Name = ({depth, name, detail}) => html`<div class=${depth ? 'name streams' : 'name'} style=${{'--depth': Math.min(depth, 3)}}>
  <b>${name}</b><small>${detail}</small></div>`;

const describeStream = s => [s.replication_state, s.replication_sync_state].filter(Boolean).join(', ');

// commandsFor returns the commands that make sense for a node. pgherd neither promotes nor recovers the nodes
// of a cluster that another tool manages.
function commandsFor(node, hasPrimary, managed) {
  if (node.role === 'primary' || node.status === 'recovering' || node.reason?.includes('belongs to another cluster')) return [];
  if (inService(node)) return managed ? ['PROMOTE', 'DETACH'] : ['DETACH'];
  if (!managed) return node.status === 'down' ? ['ATTACH'] : [];
  return hasPrimary ? ['RECOVER', 'ATTACH'] : [];
}

function Node({node, depth, hasPrimary, load, recovery}) {
  const {managed} = useContext(Scope);
  const serving = inService(node), behind = seconds(node.behind), isPrimary = node.role === 'primary';
  const avoided = load?.balancing === 'avoided', reason = node.reason ?? (load?.reason && `${avoided ? 'avoided' : 'gets fewer reads'}, because ${load.reason}`);
  const color = node.status === 'recovering' || serving && (node.reason || avoided || node.status !== 'up') ? 'degraded' : serving ? 'healthy' : 'down';
  const detail = !serving ? node.age && `for ${duration(Math.round(seconds(node.age)))}` : isPrimary ? '' : describeStream(node) || (managed || !hasPrimary ? 'not streaming' : '');
  const lag = isPrimary ? '' : node.behind_bytes === null ? 'unknown' : +node.behind_bytes === 0 ? 'none' : behind ? duration(behind) : bytes(node.behind_bytes);
  return html`<li class=${'row' + (color === 'down' ? ' out' : '')}>
    <${Name} depth=${depth} name=${'node ' + node.node_id} detail=${`${node.hostname}:${node.port}`}/>
    <div><span class=${'tag' + (isPrimary && serving ? ' primary' : '')}>${node.role === 'unknown' ? 'role unknown' : node.role}</span></div>
    <div><span class=${'state ' + color}>${node.status}</span><small>${detail}</small></div>
    <div data-label=${lag && 'Lag'}>${lag}${behind > 0 && +node.behind_bytes > 0 && html`<small>${bytes(node.behind_bytes)}</small>`}</div>
    <${Reads} load=${load}/>
    <div data-label="Timeline">${node.timeline ?? '–'}</div>
    <div class="buttons">${commandsFor(node, hasPrimary, managed).map(word =>
      html`<${ActionButton} key=${word} command=${`${word} NODE ${node.node_id}`} label=${sentence(word.toLowerCase())}/>`)}</div>
    ${recovery ? html`<${Recovery} recovery=${recovery}/>` : reason && html`<p class="reason">${sentence(reason)}</p>`}
  </li>`;
}

function Reads({load}) {
  if (!load) return html`<div></div>`;
  const details = [load.p99 && `p99 ${duration(seconds(load.p99))}`, +load.errors > 0 && plural(load.errors, 'error')];
  return html`<div data-label="Reads">${count(+load.reads_per_second)}/s<small>${details.filter(Boolean).join(', ')}</small></div>`;
}

const Recovery = ({recovery: r}) => html`<p class="reason" role="status">Recovery: ${r.message}
  ${r.total !== null && html` <progress max=${r.total} value=${r.bytes}></progress>`}</p>`;

const Receiver = ({receiver: r, depth}) => html`<li class="row">
  <${Name} depth=${depth} name=${r.application_name}/>
  <div><span class="tag">${r.is_store === 't' ? 'WAL store' : 'WAL receiver'}</span></div>
  <div><span class=${'state ' + (r.replication_state === 'streaming' ? 'healthy' : 'unknown')}>${r.replication_state}</span><small>${r.replication_sync_state}</small></div>
  <div data-label="Lag">${r.behind_bytes === null ? 'unknown' : +r.behind_bytes === 0 ? 'none' : bytes(r.behind_bytes)}</div>
</li>`;

const Member = ({member: m}) => html`<li>
  <b>member ${m.name}</b> <span class=${'state ' + (m.reachable === 't' ? 'healthy' : 'down')}>${m.reachable === 't' ? m.role ?? 'reachable' : 'unreachable'}</span>
  <small>${m.address}${m.reachable === 't' && m.clients !== null && ` · ${plural(m.clients, 'client')}`}</small></li>`;
