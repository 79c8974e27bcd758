import {html} from './vendor/htm-preact.js';
import {literal, seconds} from './console.js';
import {ActionButton} from './action.js';
import {count, duration, percent, plural, sentence} from './format.js';
import {Table, numberColumn} from './table.js';

export const rulesQuery = 'SELECT *, expires - now() AS remaining FROM pool_rules';

// describeRule completes the sentence "The statement is ...".
export const describeRule = r => (r.action === 'block' ? 'blocked' : `limited to ${plural(r.max_running, 'concurrent execution')}`) +
  (r.remaining === null ? '' : ` for another ${duration(Math.round(seconds(r.remaining)))}`);

const GuardButton = ({word, statement: s}) => html`<${ActionButton} command=${`${word} STATEMENT ${literal(s.id)}`}
  label=${word === 'UNBLOCK' ? 'Lift' : sentence(word.toLowerCase())} about=${s.query}/>`;

const timeColumn = (label, field) => ({...numberColumn(label, field), cell: s => +s.calls > 0 ? duration(seconds(s[field])) : '–'});

// columnsFor returns the table's columns. The total time sorts with the running time added, so that a statement
// that has never finished can reach the top.
const columnsFor = rules => [
  {label: 'Statement', kind: 'wide', order: 'query', cell: s => html`<code title=${s.query}>${s.query ?? 'statements that pgherd could not parse'}</code>
    <small>${s.username} on ${s.database}${s.id && ` · ${s.id}`}
      ${rules.filter(r => r.id === s.id).map(r => html` <span class="tag warn">${r.action === 'block' ? 'blocked' : `limited to ${r.max_running}`}</span>`)}</small>`},
  {label: 'Route', order: 'route', cell: s => html`${s.route ?? '–'}<small>${+s.calls > 0 && `${percent(s.standby_share)} on standbys`}</small>`},
  {...numberColumn('Running', 'running'), cell: s => html`${count(s.running)}<small>${s.running_for !== null && `for ${duration(seconds(s.running_for))}`}</small>`},
  numberColumn('Calls', 'calls'), numberColumn('Errors', 'errors'),
  {...timeColumn('Total', 'total'), order: `total + coalesce(running_for, interval '0')`}, timeColumn('Mean', 'mean'), timeColumn('p99', 'p99'), numberColumn('Rows', 'rows'),
  {label: '', kind: 'buttons', cell: s => s.id && ['LIMIT', 'BLOCK', 'CANCEL'].map(word => html`<${GuardButton} key=${word} word=${word} statement=${s}/>`)},
];

const Rules = ({rules}) => html`<section class="card rules"><div class="title"><h2>Active rules</h2></div>
  <ul>${rules.map(r => html`<li key=${r.id}>
    <div><code title=${r.query}>${r.query ?? r.id}</code>
      <p><b class="warn">${sentence(describeRule(r))}</b> <span class="faint">· ${r.action === 'block' ? `${count(r.refused)} refused`
        : `${count(r.running)} running, ${count(r.waiting)} waiting, ${count(r.delayed)} delayed so far`}</span></p></div>
    <${GuardButton} word="UNBLOCK" statement=${r}/></li>`)}</ul></section>`;

export const Statements = ({status}) => html`
  ${status.rules.length > 0 && html`<${Rules} rules=${status.rules}/>`}
  <${Table} title="Statements" note="since pgherd started or the statistics were reset" select="SELECT * FROM pool_statements" period=${5000}
    columns=${columnsFor(status.rules)} sortedBy="Total" search=${['query', 'id', 'database', 'username', 'route']}
    rowKey=${['database', 'username', 'id', 'query']} empty="No statement has run yet."/>`;
