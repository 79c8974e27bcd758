import {html, useState} from './vendor/htm-preact.js';
import {literal} from './console.js';
import {consoleError, usePolled} from './poll.js';
import {count} from './format.js';

// maxRows is the number of rows that a table shows. The console sorts and filters, so these are the top rows of all.
const maxRows = 100;

// Table shows the result of a query, and lets the user sort and search it.
//
// Each column is {label, cell, order, kind}. cell renders a row's value. order is the SQL expression by which the
// column sorts, if it does. kind is 'number', 'wide', 'buttons' or undefined. The table starts sorted by the column
// whose label is sortedBy. Ties are sorted by thenBy and by rowKey, the fields that identify a row. search lists the
// SQL expressions in which the search field looks.
export function Table({title, note, select, columns, sortedBy, search, rowKey, thenBy, empty, period = 3000}) {
  const [sort, setSort] = useState({label: sortedBy, descending: true}), [wanted, setWanted] = useState('');
  const order = `${columns.find(c => c.label === sort.label).order} ${sort.descending ? 'DESC' : 'ASC'} NULLS LAST`;
  const where = wanted && `WHERE ${search.map(text => `strpos(lower(${text}), ${literal(wanted.toLowerCase())}) > 0`).join(' OR ')}`;
  const {tables, error} = usePolled(`${select} ${where} ORDER BY ${[order, thenBy, ...rowKey].filter(Boolean).join(', ')} LIMIT ${maxRows + 1}`, period);
  const rows = tables?.[0];
  const sortBy = c => setSort({label: c.label, descending: c.label === sort.label ? !sort.descending : c.kind === 'number'});
  return html`<section class="card">
    <div class="title"><h2>${title}</h2><small>${note}</small>
      <input type="search" placeholder="Search" aria-label=${'Search ' + title} maxlength="200" onInput=${e => setWanted(e.target.value.trim())}/></div>
    ${consoleError(error) && html`<p class="bad remark" role="alert">${consoleError(error)}</p>`}
    <table>
      <thead><tr>${columns.map(c => html`<th key=${c.label} class=${c.kind} aria-sort=${c.label !== sort.label ? null : sort.descending ? 'descending' : 'ascending'}>
        ${c.order && html`<button onClick=${() => sortBy(c)}>${c.label}</button>`}</th>`)}</tr></thead>
      <tbody>${rows?.slice(0, maxRows).map(row => html`<tr key=${JSON.stringify(rowKey.map(name => row[name]))}>
        ${columns.map(c => html`<td key=${c.label} class=${c.kind} data-label=${c.label}>${c.cell(row)}</td>`)}</tr>`)}</tbody>
    </table>
    ${rows?.length === 0 && html`<p class="faint remark">${wanted ? 'Nothing matches the search.' : empty}</p>`}
    ${rows?.length > maxRows && html`<p class="faint remark">Only the first ${maxRows} rows are shown. Sort or search to see others.</p>`}
  </section>`;
}

// numberColumn returns a column that shows and sorts by one field.
export const numberColumn = (label, field, format = count) => ({label, kind: 'number', order: field, cell: row => format(row[field])});
