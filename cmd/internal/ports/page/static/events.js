import {html, useContext} from './vendor/htm-preact.js';
import {parseTimestamp} from './console.js';
import {Scope, usePolled} from './poll.js';
import {dateAndTime, sentence, withoutStepName} from './format.js';

export const eventsQuery = limit => `SELECT * FROM pool_events ORDER BY at DESC, id DESC LIMIT ${limit}`;

// textOf returns the text of an event. A change of status, such as "down, was up", becomes a sentence.
function textOf(e) {
  if (e.kind === 'command') {
    const details = [e.value && `value ${e.value}`, e.client && `from ${e.client}`, e.outcome].filter(Boolean);
    return [e.event, ...details].join(' · ');
  }
  if (e.kind === 'recovery') return sentence(withoutStepName(e.event));
  if (e.event.startsWith('primary is none')) return 'There is no primary';
  return sentence(e.event.replace(/^(\w+), was (\w+)/, (_, now, before) => now === before ? `still ${now}` : `changed from ${before} to ${now}`));
}

const isAlarming = e => e.kind === 'status' && /^(down|quarantine),|^primary is none/.test(e.event);

// withoutFailedStarts omits the start of each command that has failed, because the event of the failure repeats it.
function withoutFailedStarts(events) {
  const hasFailed = e => e.outcome === 'failed' || e.outcome === 'canceled';
  const failed = events.filter(hasFailed);
  const isRepeated = start => hasFailed(start) && failed.some(end => end.event.startsWith(`${start.event} failed`));
  return events.filter(e => !isRepeated(e));
}

const EventList = ({events}) => html`<ol class="event-list">
  ${withoutFailedStarts(events).map(e => html`<li key=${e.id} class=${isAlarming(e) ? 'alarming' : e.kind}>
    <p class="about"><time datetime=${parseTimestamp(e.at).toISOString()}>${dateAndTime(parseTimestamp(e.at))}</time>
      ${e.node_id !== null && html`<b>node ${e.node_id}</b>`}<span>${e.kind}${e.member && ` · member ${e.member}`}</span></p>
    <p class="text">${textOf(e)}</p></li>`)}
  ${events.length === 0 && html`<li class="faint">There are no events yet.</li>`}
</ol>`;

export function RecentEvents({events}) {
  const {link} = useContext(Scope);
  return html`<aside class="card recent" aria-labelledby="recent">
    <div class="title"><h2 id="recent">Events</h2><a href=${link('events')}>Show all</a></div>
    <${EventList} events=${events}/>
  </aside>`;
}

export function AllEvents({status}) {
  const [events = status.events] = usePolled(eventsQuery(1000), 5000).tables ?? [];
  return html`<section class="card"><div class="title"><h2>Events</h2><small>newest first, in this browser's time zone</small></div>
    <${EventList} events=${events}/></section>`;
}
