import {createContext, useContext, useEffect, useState} from './vendor/htm-preact.js';
import {inCluster, queryTables} from './console.js';

// Scope is what all parts of the page share:
//   cluster   the selected cluster's name, or '' if there is only one
//   managed   whether pgherd performs that cluster's failovers
//   act       opens the dialog for an action; it is null unless the user is an administrator
//   refreshes counts the commands that have run, so that polls are repeated at once
export const Scope = createContext({cluster: ''});

// pollTimeout is the time in milliseconds after which pgherd counts as not responding.
const pollTimeout = 10000;

// usePolled runs sql in the selected cluster every period milliseconds while the page is visible. It returns
// {tables, at, error}. After an error, tables and at are those of the last success.
export function usePolled(sql, period) {
  const {cluster, refreshes} = useContext(Scope);
  const [answer, setAnswer] = useState({});
  useEffect(() => {
    let timer, busy = false, ended = false;
    const poll = async () => {
      if (busy || document.hidden) return;
      busy = true;
      clearTimeout(timer);
      const next = await queryTables(inCluster(cluster, sql), AbortSignal.timeout(pollTimeout))
        .then(tables => ({tables, at: new Date(), error: null}), error => ({error}));
      busy = false;
      if (ended) return;
      setAnswer(before => ({...(before.cluster === cluster ? before : {}), ...next, cluster}));
      timer = setTimeout(poll, period);
    };
    poll();
    document.addEventListener('visibilitychange', poll);
    return () => { ended = true; clearTimeout(timer); document.removeEventListener('visibilitychange', poll); };
  }, [sql, cluster, refreshes]);
  return answer.cluster === cluster ? answer : {};
}

// consoleError returns the message of an error that the console has sent, or '' if there was no response.
export const consoleError = error => typeof error?.code === 'string' ? error.message : '';
