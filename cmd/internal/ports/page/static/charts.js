import {html, useEffect, useRef, useState} from './vendor/htm-preact.js';
import {parseTimestamp} from './console.js';
import {count, duration, percent, time} from './format.js';

// charts describes each chart. A line is [label, color, field of a sample]. A live chart extends to the present,
// and the others end with the last interval. least is the lowest upper end of the vertical axis.
const charts = [
  {title: 'Requests per second', format: count, least: 4, lines: [['primary', 'blue', 'onPrimary'], ['standbys', 'teal', 'onStandbys']]},
  {title: 'Latency', format: duration, least: 0.001, lines: [['p50', 'teal', 'p50'], ['p99', 'blue', 'p99']]},
  {title: 'Errors per second', format: count, least: 1, lines: [['errors', 'red', 'errors']]},
  {title: 'Clients', format: count, least: 4, live: true, lines: [['connected', 'blue', 'clients'], ['active', 'teal', 'active'], ['waiting', 'orange', 'waiting']]},
  {title: 'Pool saturation', format: percent, least: 1, fixed: true, live: true, lines: [['fullest pool', 'blue', 'saturation']]},
  {title: 'Replication lag', format: duration, least: 1, live: true, lines: [['slowest standby', 'blue', 'lag']]},
];

const height = 140;
const color = name => getComputedStyle(document.documentElement).getPropertyValue('--' + name).trim();

// drawMarks shades the time without a primary, and draws a line at each change of primary.
function drawMarks(plot, {points, changes}) {
  const {ctx, bbox} = plot, x = at => plot.valToPos(at, 'x', true), scale = devicePixelRatio;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, 0, bbox.width, bbox.top + bbox.height);
  ctx.clip();
  ctx.fillStyle = color('outage');
  points.forEach((p, i) => { // A sample stands for the time up to halfway to its neighbors.
    const halfwayTo = neighbor => Math.round(x((p.at + (neighbor ?? p).at) / 2)), from = halfwayTo(points[i - 1]);
    if (!p.hasPrimary) ctx.fillRect(from, bbox.top, halfwayTo(points[i + 1]) - from, bbox.height);
  });
  Object.assign(ctx, {font: `${11 * scale}px ${color('font')}`, textAlign: 'right', textBaseline: 'top', lineWidth: scale});
  ctx.setLineDash([4 * scale, 3 * scale]);
  let free = Infinity; // free is where the space for labels ends. The newest change is labeled first.
  for (const change of changes.toReversed()) {
    const at = x(parseTimestamp(change.since) / 1000), label = {promote: 'switchover', outside: 'new primary'}[change.kind] ?? change.kind;
    if (at < bbox.left) break;
    ctx.strokeStyle = ctx.fillStyle = color(change.kind === 'promote' ? 'faint' : 'red');
    ctx.beginPath();
    ctx.moveTo(at, bbox.top);
    ctx.lineTo(at, bbox.top + bbox.height);
    ctx.stroke();
    const width = ctx.measureText(label).width, end = Math.min(Math.max(at + width / 2, bbox.left + width), bbox.left + bbox.width);
    if (end > free) continue;
    ctx.fillText(label, end, 0);
    free = end - width - 6 * scale;
  }
  ctx.restore();
}

// newPlot creates the plot of a chart. latest returns the chart's current data.
function newPlot(chart, container, latest, onHover) {
  const axis = {stroke: color('faint'), font: `11px ${color('font')}`, grid: {stroke: color('line'), width: 1}, ticks: {show: false}};
  const top = high => chart.fixed ? chart.least : Math.max(chart.least, (high ?? 0) * 1.1);
  return new uPlot({width: container.clientWidth, height, padding: [14, 32, 0, 0], legend: {show: false},
    cursor: {sync: {key: 'history'}, y: false, drag: {x: false, y: false}},
    scales: {x: {range: () => latest().range}, y: {range: (_, low, high) => [0, top(high)]}},
    axes: [{...axis, size: 26, gap: 9, space: 75, grid: {show: false}, values: (_, all, i, space, step) => all.map(at => time(new Date(at * 1000), step < 60))},
      {...axis, size: 56, space: 24, values: (_, all) => all.map(chart.format)}],
    series: [{}, ...chart.lines.map(([label, name]) => ({label, stroke: color(name), width: 1.75,
      points: {size: 4, fill: color(name), show: true, filter: isolatedPoints}}))],
    hooks: {draw: [plot => drawMarks(plot, latest())], setCursor: [plot => onHover(plot.cursor.idx)]},
  }, [[], ...chart.lines.map(() => [])], container);
}

// isolatedPoints returns the indexes of the values that have no neighbor, which a line would not show.
function isolatedPoints(plot, series) {
  const values = plot.data[series], missing = i => (values[i] ?? null) === null;
  return [...values.keys()].filter(i => !missing(i) && missing(i - 1) && missing(i + 1));
}

// Chart has a legend with the current values, or with those under the pointer.
function Chart({chart, points, range, changes}) {
  const container = useRef(), plot = useRef(), latest = useRef();
  const [hovered, setHovered] = useState(null);
  const drawn = chart.live ? points : points.slice(0, -1);
  latest.current = {points, range, changes, data: [drawn.map(p => p.at), ...chart.lines.map(([, , field]) => drawn.map(p => p[field] ?? null))]};
  useEffect(() => {
    const create = () => {
      plot.current?.destroy();
      plot.current = newPlot(chart, container.current, () => latest.current, setHovered);
      plot.current.setData(latest.current.data);
    };
    create();
    const dark = matchMedia('(prefers-color-scheme: dark)');
    const observer = new ResizeObserver(([{contentRect}]) => plot.current.setSize({width: contentRect.width, height}));
    observer.observe(container.current);
    dark.addEventListener('change', create);
    return () => { observer.disconnect(); dark.removeEventListener('change', create); plot.current.destroy(); };
  }, []);
  useEffect(() => { plot.current.setData(latest.current.data); }, [points]);
  const shown = drawn[hovered] ?? points.at(-1);
  return html`<figure class="card">
    <figcaption><b>${chart.title}</b>${drawn[hovered] && html`<small>at ${time(new Date(shown.at * 1000))}</small>`}</figcaption>
    <ul class="legend">${chart.lines.map(([label, name, field]) => html`<li key=${label} class=${name}>${label} <b>${chart.format(shown[field])}</b></li>`)}</ul>
    <div class="plot" ref=${container}></div>
  </figure>`;
}

export function Charts({samples, now, changes}) {
  const [minutes, setMinutes] = useState(15);
  const points = [...samples.filter(s => s.at >= now.at - minutes * 60), now];
  const range = [Math.min(points[0].at, now.at - 60), now.at];
  return html`<section class="history" aria-labelledby="history">
    <div class="title"><h2 id="history">History</h2><small>Dashed lines mark changes of primary. Shaded periods had no primary.</small>
      <div class="choice">${[[5, '5 min'], [15, '15 min'], [60, '1 hour']].map(([n, label]) =>
        html`<button key=${n} aria-pressed=${String(n === minutes)} onClick=${() => setMinutes(n)}>${label}</button>`)}</div></div>
    <div class="charts">${charts.map(chart => html`<${Chart} key=${chart.title} chart=${chart} points=${points} range=${range} changes=${changes}/>`)}</div>
  </section>`;
}
