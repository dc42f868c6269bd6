// The charts of the last hour, day or week, with events marked on them. The functions here use those of console.js.
'use strict';

const chartInterval = 10000; // in ms; brokers take a sample as often
const spanSeconds = { hour: 3600, day: 86400, week: 604800 }, markedEvents = 500;
const spanButtons = (spans, chosen, act) => h('div.spans', { role: 'group', 'aria-label': 'Period' },
  spans.map(span => h('button', { type: 'button', 'data-do': act, 'data-span': span, 'aria-pressed': String(span === chosen) }, sentence(span))));

// chartPaths returns the paths of the curves below a path, and of the events that a filter selects.
function chartPaths(below, filter) {
  const since = new Date(Math.floor((now() - spanSeconds[ui.span]) / 3600) * 36e5).toISOString(); // a path that changes is requested again
  return [`${below}/history?span=${ui.span}`, `/events?${new URLSearchParams({ ...filter, since, limit: markedEvents })}`];
}
const isChartPath = path => path.includes('?span=') || path.endsWith(`&limit=${markedEvents}`);

// charts is a section of charts. list takes the curves, and returns a [name, curve, format, link] for each chart.
function charts([curvesPath, eventsPath], width, perRow, note, list) {
  const past = get(curvesPath), { events = [], more } = get(eventsPath) ?? {};
  const columns = width > 820 ? perRow : 1, each = Math.floor((width - 40 * (columns - 1)) / columns), missing = past?.missing_brokers ?? [];
  return h('section', h('div.head', h('h2', `Last ${ui.span}`), note && h('p', note), spanButtons(Object.keys(spanSeconds), ui.span, 'span')),
    unknown('The charts are', curvesPath),
    missing.length > 0 && h('p.note.warning', icon('warning'), `The figures of broker ${missing.join(', ')} are missing.`),
    past && h(`div.charts${perRow === 3 ? '.three' : ''}`, list(past).map(([name, curve, format, to], i) => chart(`chart-${i}`, to ? link(to, name) : name, name, past, curve, format, each, events))),
    past && events.length > 0 && h('p.note', `Dots are events${more ? `; only the latest ${markedEvents} are marked` : ''}. Point at one to read it.`));
}
const fullness = n => percent(n / 100);
const clusterCharts = width => charts(chartPaths(''), width, 3, 'Received and sent include replication. Lag may include estimates.', past => [
  ['Received', past.received, speed], ['Sent', past.sent, speed], ['Produce latency, p99', past.produce_p99_ms, ms],
  ['Fullest disk', past.disk_use_percent, fullness], ['Partitions without a leader', past.offline, count], ['Partitions out of sync', past.under_replicated, count],
  ...past.topics.map(t => [`Written to ${t.name}`, t.written, speed, topicPath(t.name)]), ...past.groups.map(g => [`Lag of ${g.name}`, g.lag, count, groupPath(g.name)])]);
const diskCharts = width => charts(chartPaths('/disks'), width, 3, 'use of each disk', past => past.disks.map(d => [`Broker ${d.broker}, ${d.path}`, d.use_percent, fullness]));
const topicChartPaths = name => chartPaths(topicPath(name), { topic: name }), groupChartPaths = name => chartPaths(groupPath(name), { group: name });
const topicCharts = (name, width) => charts(topicChartPaths(name), width, 2, null, past => [['Written', past.written, speed], ['Read', past.read, speed]]);
const groupCharts = (name, width) => charts(groupChartPaths(name), width, 2, 'may include estimates', past => [['Behind', past.lag_seconds, time], ['Lag', past.lag, count]]);

// strokes returns the parts of a line, each a list of points. Where a value is -1 nothing is known.
function strokes(values, x, y) {
  const parts = [];
  values.forEach((v, i) => {
    if (v < 0) return;
    if (!i || values[i - 1] < 0) parts.push([]);
    parts.at(-1).push(`${x(i).toFixed(1)} ${y(v).toFixed(1)}`);
  });
  return parts.map(p => p.length > 1 ? p : [p[0], p[0]]); // a single point is drawn as a dot
}
// recent drops the time before the first known value of a history, but leaves two steps to draw.
const recent = values => values.slice(Math.max(0, Math.min(values.findIndex(v => v >= 0), values.length - 3)));
function spark(history, { behind, trend, lag_seconds: last }) {
  const values = recent(history);
  const w = 96, t = 22, top = Math.max(60, ...values), label = last == null ? 'unknown' : `now ${time(last)} behind`;
  const d = strokes(values, i => i * w / (values.length - 1), v => t - 2 - v / top * (t - 4)).map(p => 'M' + p.join('L')).join('');
  return s('svg', { class: `spark${behind || trend === 'growing' ? ' bad' : ''}`, viewBox: `0 0 ${w} ${t}`, width: w, height: t, role: 'img', 'aria-label': label }, s('path', { d }));
}

// marksOf returns the events of each step that has any, by the step's index: the worst first.
function marksOf(events, from, step, last) {
  const marks = new Map(), rank = e => ['critical', 'warning', 'info'].indexOf(e.severity);
  for (const e of events) {
    const i = Math.min(last, Math.floor((unix(e.time) - from) / step)); // the curves may be some seconds older
    if (i >= 0) marks.set(i, [...marks.get(i) ?? [], e].sort((a, b) => rank(a) - rank(b)));
  }
  return marks;
}
// chart draws one curve as far as it is known, with its last figure or the one under the pointer.
function chart(id, caption, name, { start, step_seconds: step }, history, format, width, events) {
  const values = recent(history), some = values.filter(v => v >= 0), last = values.length - 1;
  if (!some.length) return h('figure.chart', h('figcaption', h('span', caption), h('small', 'Nothing was recorded.')));
  const t = 112, high = 18, top = nice(Math.max(...some)), from = unix(start) + (history.length - values.length) * step, x = i => i / last * width, y = v => t - v / top * (t - high);
  const marks = marksOf(events, from, step, last), pointed = ui.hover?.id === id ? Math.max(0, Math.min(last, Math.round(ui.hover.at * last))) : -1;
  // A step can be narrower than a pixel, so the pointer snaps to a mark nearby.
  const away = i => Math.abs(x(i) - x(pointed)), point = pointed < 0 ? -1 : [...marks.keys()].filter(i => away(i) < 5).sort((a, b) => away(a) - away(b))[0] ?? pointed;
  const at = point >= 0 ? point : values[last] < 0 ? last - 1 : last; // the last step may have had no sample yet
  const weekday = sec => step * last > 86400 ? ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'][new Date(sec * 1000).getDay()] + ' ' : '';
  const when = i => weekday(from + i * step) + clock(from + i * step, step * last < 600), lines = strokes(values, x, y), foot = p => p.split(' ')[0], said = marks.get(point);
  return h('figure.chart', { 'data-chart': id },
    h('figcaption', h('span', caption), h('strong', values[at] < 0 ? 'unknown' : format(values[at])), h('small', `at ${when(at)}`)),
    s('svg', { viewBox: `0 0 ${width} ${t + 18}`, width, height: t + 18, role: 'img',
      'aria-label': `${name}, last ${ui.span}: ${format(Math.min(...some))} to ${format(Math.max(...some))}` },
      s('path', { class: 'grid', d: `M0 ${t}H${width}M0 ${high}H${width}` }), s('text', { x: 0, y: 12 }, format(top)),
      lines.map(p => [s('path', { class: 'area', d: `M${foot(p[0])} ${t}L${p.join('L')}L${foot(p.at(-1))} ${t}Z` }), s('path', { class: 'line', d: `M${p.join('L')}` })]),
      ['info', 'warning', 'critical'].map(severity => s('path', { class: `events ${severity}`, d: [...marks].filter(([, [e]]) => e.severity === severity).map(([i]) => `M${x(i).toFixed(1)} ${high}h0`).join('') })),
      point >= 0 && [s('path', { class: 'cross', d: `M${x(point)} ${high}V${t}` }), values[point] >= 0 && s('circle', { cx: x(point), cy: y(values[point]), r: 3 })],
      [0, .5, 1].map(f => s('text', { x: f * width, y: t + 15, 'text-anchor': ['start', 'middle', 'end'][f * 2] }, when(f * last)))),
    said && h('div.said', few(said, e => [clock(unix(e.time)), ' ', h('bdi', e.summary)], 3)));
}
function nice(n) { // a round number that is a little larger
  if (n <= 0) return 1;
  const p = 10 ** Math.floor(Math.log10(n));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10, 15].find(k => k * p >= n * 1.02) * p;
}
