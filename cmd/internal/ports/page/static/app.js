import {html, render, useContext, useEffect, useState} from './vendor/htm-preact.js';
import {post, session} from './console.js';
import {Scope, usePolled} from './poll.js';
import {Action, ActionButton} from './action.js';
import {ClusterSelector} from './clusters.js';
import {Clients, Pools} from './connections.js';
import {AllEvents} from './events.js';
import {Overview, statusQuery, statusOf} from './overview.js';
import {PublicView} from './public.js';
import {Statements, rulesQuery} from './statements.js';
import {Verdict} from './verdict.js';

// views maps the name in the URL's fragment to the label of the tab and the component.
const views = {overview: ['Overview', Overview], pools: ['Pools', Pools], clients: ['Clients', Clients],
  statements: ['Statements', Statements], events: ['All events', AllEvents]};

// useRoute returns the view and the cluster from the URL's fragment, which has the form #view/cluster.
function useRoute() {
  const read = () => {
    const [view, cluster = ''] = location.hash.slice(1).split('/');
    return {view: Object.hasOwn(views, view) ? view : 'overview', cluster: new URLSearchParams('name=' + cluster).get('name')};
  };
  const [route, setRoute] = useState(read);
  useEffect(() => {
    const update = () => setRoute(read());
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}

const Brand = () => html`<h1><img src="/page/icon.svg" alt="" width="22" height="22"/>pgherd</h1>`;

// Account shows who is logged in.
const Account = ({account, logOut, children}) => html`<div class="account">${children}
  <span class="faint">${account.user}${account.member && ` on member ${account.member}`}</span>
  <button onClick=${logOut}>Log out</button></div>`;

// ClusterView is the page of one cluster, for a user who may read the views.
function ClusterView({view, account, logOut, onLoggedOut, clusters, selected}) {
  const {link} = useContext(Scope);
  const [rules = []] = usePolled(rulesQuery, 4000).tables ?? [];
  const answer = usePolled(statusQuery, 2000), status = answer.tables && {...statusOf(answer), rules};
  useEffect(() => { if (answer.error?.loggedOut) onLoggedOut(); }, [answer.error]);
  const View = views[view][1];
  return html`
    <header>
      <${Brand}/>
      <nav aria-label="Views">${Object.entries(views).map(([name, [label]]) =>
        html`<a key=${name} href=${link(name)} aria-current=${name === view ? 'page' : null}>${label}</a>`)}</nav>
      <${Account} account=${account} logOut=${logOut}>
        ${status && html`<${ActionButton} command=${status.paused ? 'RESUME' : 'PAUSE'} label=${status.paused ? 'Resume clients' : 'Pause clients'}/>`}
      <//>
    </header>
    ${clusters.length > 1 && html`<${ClusterSelector} clusters=${clusters} selected=${selected}
      verdict=${!answer.error && status?.health[0].verdict} link=${name => link(view, name)}/>`}
    <main class=${view + (answer.error ? ' stale' : '')}>
      <${Verdict} status=${status} answer=${answer}/>
      ${status && html`<${View} status=${status}/>`}
    </main>`;
}

// Dashboard selects the cluster and owns the dialog.
function Dashboard({account, ...rest}) {
  const route = useRoute();
  const [action, setAction] = useState(null), [refreshes, setRefreshes] = useState(0);
  const [clusters = []] = usePolled('SELECT name, managed FROM pool_clusters', 10000).tables ?? [];
  const cluster = route.cluster, own = clusters.find(c => c.name === cluster) ?? clusters[0];
  const link = (view, name = cluster) => '#' + view + (name && '/' + encodeURIComponent(name));
  const scope = {cluster, link, refreshes, managed: own?.managed !== 'f', act: account.rights === 'administrators' ? a => setAction({...a, cluster}) : null};
  return html`<${Scope.Provider} value=${scope}>
    <${ClusterView} view=${route.view} account=${account} clusters=${clusters} selected=${own?.name} ...${rest}/>
    ${action && html`<${Action} action=${action} onEnd=${() => setRefreshes(n => n + 1)} close=${() => setAction(null)}/>`}
  <//>`;
}

function Page() {
  const [account, setAccount] = useState(null);
  const load = () => session().then(setAccount, () => setAccount({user: ''}));
  useEffect(() => { load(); }, []);
  const logOut = () => post('logout').finally(load);
  if (!account) return null;
  if (account.user && account.rights !== 'everybody') return html`<${Dashboard} account=${account} logOut=${logOut} onLoggedOut=${load}/>`;
  return html`
    <header><${Brand}/>${account.user && html`<${Account} account=${account} logOut=${logOut}/>`}</header>
    <${PublicView} account=${account} onLogin=${load}/>`;
}

render(html`<${Page}/>`, document.getElementById('app'));
