import {html} from './vendor/htm-preact.js';
import {Scope, usePolled} from './poll.js';

// ClusterSelector links to each cluster, and shows its verdict. verdict is that of the selected cluster.
export function ClusterSelector({clusters, selected, verdict, link}) {
  return html`<nav class="clusters" aria-label="Clusters"><span class="faint">Clusters</span>${clusters.map(({name}) => html`
    <a key=${name} href=${link(name)} aria-current=${name === selected ? 'true' : null}>
      ${name} ${name === selected ? html`<${State} verdict=${verdict}/>`
        : html`<${Scope.Provider} value=${{cluster: name}}><${ClusterVerdict}/><//>`}</a>`)}</nav>`;
}

function ClusterVerdict() {
  const {tables, error} = usePolled('SELECT verdict FROM pool_health LIMIT 1', 4000);
  return html`<${State} verdict=${!error && tables?.[0][0].verdict}/>`;
}

const State = ({verdict}) => html`<span class=${'state ' + (verdict || 'unknown')}>${verdict || 'unknown'}</span>`;
