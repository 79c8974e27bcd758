import {html, useState} from './vendor/htm-preact.js';
import {post} from './console.js';
import {usePolled} from './poll.js';
import {Topology, inService} from './topology.js';
import {Banner, Unreachable, describeNodes} from './verdict.js';

// nodeOf converts a row of pool_nodes to one of pool_node_states. pool_nodes calls every other node than the
// primary a standby, and shows an unknown lag as 0, so these values are used only if they are confirmed.
const nodeOf = n => ({node_id: n.node_id, hostname: n.hostname, port: n.port, status: n.status,
  role: n.role === 'primary' || n.pg_role === 'standby' ? n.role : 'unknown', upstream: null,
  replication_state: n.replication_state, replication_sync_state: n.replication_sync_state,
  behind_bytes: n.replication_state === 'streaming' && inService(n) ? n.replication_delay : null});

// PublicView shows what SHOW POOL_NODES says. That is not enough to call the cluster healthy.
export function PublicView({account, onLogin}) {
  const answer = usePolled('SHOW POOL_NODES', 2000);
  const nodes = answer.tables?.[0].map(nodeOf);
  const verdict = !nodes?.some(n => n.role === 'primary' && inService(n)) ? 'down' : nodes.every(inService) ? 'running' : 'degraded';
  return html`<main class=${'public' + (answer.error ? ' stale' : '')}>
    ${answer.error ? html`<${Unreachable} answer=${answer}/>` : nodes && html`
      <${Banner} verdict=${verdict} summary=${describeNodes(nodes)}>
        <p class="notes">${account.user ? `The full verdict and its reasons are only for users in console.stats_users or console.admin_users.`
          : 'Log in to see the full verdict, its reasons and the next step.'}</p>
      <//>`}
    ${!account.user && html`<${Login} trusted=${account.trusted} onLogin=${onLogin}/>`}
    ${nodes && html`<${Topology} nodes=${nodes}/>`}
  </main>`;
}

function Login({trusted, onLogin}) {
  const [error, setError] = useState('');
  const submit = event => {
    event.preventDefault();
    const form = event.target;
    post('login', {user: form.user.value, password: form.password?.value ?? ''}).then(onLogin, e => setError(e.message));
  };
  return html`<form class="card login" onSubmit=${submit}>
    <label>User <input name="user" required autocomplete="username" autocapitalize="none"/></label>
    ${!trusted && html`<label>Password <input name="password" type="password" autocomplete="current-password"/></label>`}
    <button class="main">Log in</button>
    ${error && html`<p role="alert" class="bad">${error}</p>`}
  </form>`;
}
