import {html, useContext, useEffect, useState} from './vendor/htm-preact.js';
import {Scope, consoleError} from './poll.js';
import {ActionButton} from './action.js';
import {plural, sentence, time} from './format.js';
import {describeRule} from './statements.js';
import {inService} from './topology.js';

// icons gives each verdict a shape, so that it does not depend on color alone.
const icons = {healthy: 'M7 12.5l3.5 3.5L17 9', degraded: 'M12 6.5v7M12 17.4v.1', down: 'M8 8l8 8M16 8l-8 8'};

// Banner is the frame of a verdict. It also puts the verdict in the title of the browser's tab.
export function Banner({verdict, summary, aside, at, children}) {
  const {cluster} = useContext(Scope);
  useEffect(() => { document.title = [sentence(verdict), cluster, 'pgherd'].filter(Boolean).join(' · '); }, [verdict, cluster]);
  return html`<section class=${'card verdict ' + verdict} aria-label="Verdict">
    <div class="headline">
      <svg viewBox="0 0 24 24" aria-hidden="true"><circle cx="12" cy="12" r="12"/><path d=${icons[verdict] ?? 'M7.5 12h9'}/></svg>
      <h2 role="status">${sentence(verdict)}</h2>
      <p>${summary}</p>
      ${at && html`<small>${aside ? `${aside} · ` : ''}as of ${time(at)}</small>`}
    </div>
    ${children}
  </section>`;
}

// Unreachable replaces the verdict while the page cannot get a new one.
export function Unreachable({answer}) {
  return html`<${Banner} verdict="unknown" summary=${sentence(consoleError(answer.error) || 'pgherd is not responding')}>
    <p class="notes">${answer.at && `The page shows the state at ${time(answer.at)}. `}
      ${!consoleError(answer.error) && 'Check that pgherd is running and that its host is reachable. '}The page keeps trying.</p>
  <//>`;
}

export function describeNodes(nodes) {
  const primary = nodes.find(n => n.role === 'primary' && inService(n));
  return `${primary ? `Node ${primary.node_id} is the primary` : 'There is no primary'} · ${nodes.filter(inService).length} of ${plural(nodes.length, 'node')} in service`;
}

// headline returns the first clause of a finding, without what it has in parentheses.
function headline({subject, finding}) {
  const clause = finding.replace(/ \([^()]*\)/g, '').split(/; |, so /)[0];
  const text = /^(node|member) /.test(subject) && !/^the host name /.test(clause) ? `${subject}: ${clause}` : clause;
  return sentence(text.length > 160 ? text.slice(0, 160) + '…' : text);
}

// noteText returns a piece of advice or a plain fact, after its subject unless it names that itself.
function noteText({subject, finding}) {
  return finding.includes(subject) ? sentence(finding) : `${subject}: ${sentence(finding)}`;
}

// shownFindings is the number of findings that are shown before the user asks for all of them.
const shownFindings = 4;

// Verdict shows the rows of pool_health, and the statement rules that are in effect.
export function Verdict({status, answer}) {
  const {link} = useContext(Scope);
  const [expanded, setExpanded] = useState(false);
  if (answer.error) return html`<${Unreachable} answer=${answer}/>`;
  if (!status) return html`<${Banner} verdict="unknown" summary="Loading …"/>`;
  const problems = status.health.filter(f => f.severity !== 'info'), notes = status.health.filter(f => f.severity === 'info');
  const hidden = expanded ? 0 : Math.max(0, problems.length - shownFindings);
  return html`<${Banner} verdict=${status.health[0].verdict} summary=${problems.length ? headline(problems[0]) : describeNodes(status.nodes)}
    aside=${problems.length > 0 && describeNodes(status.nodes)} at=${answer.at}>
    ${problems.length > 0 && html`<ul class="findings">
      ${problems.slice(0, problems.length - hidden).map((f, i) => html`<${Finding} key=${i} finding=${f}/>`)}
      ${hidden > 0 && html`<li><button onClick=${() => setExpanded(true)}>Show ${plural(hidden, 'more problem')}</button></li>`}
    </ul>`}
    ${notes.length + status.rules.length > 0 && html`<ul class="notes">
      ${notes.map((f, i) => html`<li key=${i}>${noteText(f)}.</li>`)}
      ${status.rules.length > 0 && html`<li><a href=${link('statements')}>${status.rules.length > 1 ? `${status.rules.length} statements are blocked or limited`
        : `A statement is ${describeRule(status.rules[0])}`}</a>.</li>`}
    </ul>`}
  <//>`;
}

function Finding({finding: f}) {
  const {link} = useContext(Scope);
  return html`<li class=${f.severity}>
    <span class="subject">${sentence(f.subject)}</span>
    <div><p class="problem">${sentence(f.finding)}</p>
      ${f.hint && html`<p class="hint"><b>Next step:</b> ${f.hint}</p>`}</div>
    ${f.command && html`<${ActionButton} command=${f.command} about=${f.subject === 'lock' && sentence(f.finding)} main/>`}
    ${['pool', 'statements'].includes(f.subject) && !location.hash.startsWith('#clients') && html`<a class="button" href=${link('clients')}>Show clients</a>`}
  </li>`;
}
