import {html, useContext, useEffect, useRef, useState} from './vendor/htm-preact.js';
import {inCluster, queryTables, runCommand} from './console.js';
import {Scope} from './poll.js';
import {sentence, withoutStepName} from './format.js';

// kinds describes the commands. The first pattern that matches a command applies, and title is its replacement.
// A command without a description shows the result of EXPLAIN.
const kinds = [
  {pattern: /^PROMOTE NODE (\d+)$/, title: 'Promote node $1'},
  {pattern: /^RECOVER NODE (\d+)$/, title: 'Recover node $1', reword: withoutStepName},
  {pattern: /^ATTACH NODE (\d+)$/, title: 'Attach node $1', description: 'The node receives statements again, provided that it is healthy and replicates from the primary.'},
  {pattern: /^DETACH NODE (\d+)$/, title: 'Detach node $1', description: 'The node receives no statements until it is attached again. Its clients continue on other nodes.'},
  {pattern: /^PAUSE FAILOVER$/, title: 'Pause failover', description: 'No standby is promoted automatically until failover is resumed, even if the primary fails.'},
  {pattern: /^RESUME FAILOVER$/, title: 'Resume failover', description: 'A standby is promoted automatically if the primary fails. If it has already failed, the failover starts now.'},
  {pattern: /^PAUSE$/, title: 'Pause clients', description: 'Running transactions can finish. New transactions of the cluster\'s clients wait until clients are resumed.'},
  {pattern: /^RESUME( .+)?$/s, title: 'Resume clients', description: 'Waiting clients continue.'},
  {pattern: /^ENABLE .+$/s, title: 'Enable database', description: 'The database accepts new clients again.'},
  {pattern: /^KILL CLIENT (\d+)$/, title: 'Disconnect client $1', description: 'pgherd closes the connection of the client. If a transaction is open, it is rolled back.'},
  {pattern: /^TERMINATE BACKEND (\d+) ON NODE \d+$/, title: 'Terminate process $1', description: 'The node ends this process if clients still wait for its lock. Its transaction is rolled back, and its program loses the connection.'},
  {pattern: /^BLOCK .+$/, title: 'Block statement', expires: true, description: 'New executions of this statement fail with an error, for all users and databases. Executions that are running continue.'},
  {pattern: /^LIMIT .+$/, title: 'Limit statement', expires: true, limits: true, description: 'Only the given number of executions of this statement run at the same time. The others wait for their turn.'},
  {pattern: /^CANCEL .+$/, title: 'Cancel statement', description: 'The executions of this statement that are running now are canceled. Clients can run it again.'},
  {pattern: /^UNBLOCK .+$/, title: 'Lift rule', description: 'The statement runs again without a block or a limit.'},
];

const kindOf = command => kinds.find(k => k.pattern.test(command));
const titleOf = command => command.replace(kindOf(command).pattern, kindOf(command).title);

// ActionButton opens the dialog for a command. Only administrators see it. about describes the command's target.
export function ActionButton({command, label, about, main}) {
  const {act} = useContext(Scope);
  if (!act || !kindOf(command)) return null;
  return html`<button class=${main ? 'main' : ''} title=${titleOf(command)} onClick=${() => act({command, about})}>${label ?? titleOf(command)} …</button>`;
}

// Plan shows the rows of EXPLAIN, with the obstacles and the data loss before the steps.
function Plan({plan}) {
  const labels = {refused: 'Refused', waits: 'Not ready', loss: 'Data loss', diagnosis: 'Procedure'};
  const steps = plan.filter(p => p.kind === 'step');
  return html`
    ${plan.filter(p => p.kind !== 'step').map((p, i) => html`<p key=${i} class=${'callout ' + p.kind}>
      <b>${labels[p.kind] ?? sentence(p.kind)}: </b>${p.text}${p.hint && html`<small>${sentence(p.hint)}</small>`}</p>`)}
    ${steps.length > 0 && html`<h3>Steps</h3><ol>${steps.map((p, i) => html`<li key=${i}>${sentence(p.text)}</li>`)}</ol>`}`;
}

// Action is a dialog that shows a command's plan, runs the command on confirmation and shows its progress.
export function Action({action, onEnd, close}) {
  const dialog = useRef(), closeButton = useRef(), abort = useRef(new AbortController());
  const kind = kindOf(action.command), title = titleOf(action.command);
  const [plan, setPlan] = useState(kind.description && []), [steps, setSteps] = useState([]), [error, setError] = useState(null);
  const [limit, setLimit] = useState('2'), [expiry, setExpiry] = useState('10min');
  const [state, setState] = useState('confirming'); // The later states are running and ended.
  const command = action.command + (kind.limits ? ` TO ${limit}` : '') + (kind.expires && expiry ? ` FOR '${expiry}'` : '');
  useEffect(() => {
    dialog.current.showModal();
    closeButton.current.focus(); // A stray Enter must not confirm the command.
    if (!plan) queryTables(inCluster(action.cluster, 'EXPLAIN ' + command), abort.current.signal)
      .then(([rows]) => setPlan(rows), e => setPlan([{kind: 'refused', text: e.message, hint: e.hint}]));
  }, []);
  const run = async event => {
    event.preventDefault();
    setState('running');
    const addStep = step => setSteps(all => [...all, kind.reword?.(step) ?? step]);
    setError(await runCommand(inCluster(action.cluster, command), addStep, abort.current.signal)
      .catch(e => ({error: e.message, hint: 'the outcome is unknown; the events show what has happened'})));
    setState('ended');
    onEnd();
  };
  const abortAndClose = () => { abort.current.abort(); close(); };
  return html`<dialog ref=${dialog} onClose=${abortAndClose} aria-labelledby="action"><form onSubmit=${run}>
    <h2 id="action">${title}${action.cluster && html` <span class="tag">cluster ${action.cluster}</span>`}</h2>
    ${action.about && html`<code class="about">${action.about}</code>`}
    ${state === 'confirming' && html`
      ${kind.description && html`<p>${kind.description}</p>`}
      ${plan ? html`<${Plan} plan=${plan}/>` : html`<p class="faint">Working out the steps …</p>`}
      ${kind.expires && html`<p class="fields">
        ${kind.limits && html`<label>Concurrent executions <input type="number" min="1" required value=${limit} onInput=${e => setLimit(e.target.value)}/></label>`}
        <label>Duration <select value=${expiry} onChange=${e => setExpiry(e.target.value)}>
          <option value="10min">10 minutes</option><option value="1h">1 hour</option><option value="24h">24 hours</option><option value="">until it is lifted</option>
        </select></label></p>`}`}
    ${steps.length > 0 && html`<ol role="log">${steps.map((s, i) => html`<li key=${i}>${sentence(s)}</li>`)}</ol>`}
    ${state === 'running' && html`<p class="faint">The command is running. Closing this dialog cancels it.</p>`}
    ${state === 'ended' && (error ? html`<p class="callout refused" role="alert"><b>Failed: </b>${error.error}${error.hint && html`<small>${sentence(error.hint)}</small>`}</p>`
      : html`<p class="callout done" role="status"><b>Done.</b></p>`)}
    <div class="buttons"><code>${command}</code>
      <button type="button" ref=${closeButton} onClick=${() => dialog.current.close()}>${state === 'running' ? 'Cancel' : 'Close'}</button>
      ${state === 'confirming' && html`<button class="main" disabled=${!plan || plan.some(p => p.kind === 'refused')}>${title}</button>`}
    </div>
  </form></dialog>`;
}
