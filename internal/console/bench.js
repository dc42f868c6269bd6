// The page of benches: what a change has bought. The broker lists the runs that were saved, compares
// two of them, and says how they differ. A small run can be begun here.
'use strict';

let refused = ''; // why the last request of this page did nothing
const benchAddress = (run, before) => `/bench?${new URLSearchParams({ run, ...before && { before } })}`;
const benchView = () => ({ title: 'Bench', path: `/bench${location.search}`, draw: bench,
  cli: `ottla bench produce --save ${quote(get(`/bench${location.search}`)?.dir ?? '.')}` });

function bench(b, width) {
  const { run, before, deltas } = b, each = width > 820 ? Math.floor((width - 40) / 2) : width;
  const both = of => [before && { name: before.name, values: of(before), was: true }, { name: run.name, values: of(run) }].filter(Boolean);
  const seconds = of => r => r.per_second.slice(0, Math.max(1, r.per_second.length - 1)).map(of); // the last is not complete
  return [
    title('Bench'), answer(b.answer),
    deltas.length > 0 && section('Compared', null, table('deltas', `${run.name} compared with ${before.name}`, [
      ['Figure', d => d.figure], [before.name, d => figure(d.before), { num: true }], [run.name, d => figure(d.after), { num: true }],
      ['Change', d => `${d.change > 0 ? '+' : ''}${(d.change * 100).toFixed(1)} %`, { num: true }],
      ['Better?', d => ({ yes: [icon('ok'), 'better'], no: h('span.warning', icon('warning'), 'worse') })[d.better] || h('span.quiet', 'the same'), { less: true }],
    ], deltas, { key: d => d.figure })),
    run && section('Over time', h('span.legend', both(() => 0).map(r => [h(`i.dash${r.was ? '.was' : ''}`), r.name])), h('div.charts',
      overTime('Records a second', both(seconds(s => s.records)), count, each),
      run.latency_ms && overTime('Latency, p99', both(seconds(s => s.p99_ms)), ms, each))),
    run?.histogram && section('Latency distribution', null, histogram(run, before, width)),
    section('Measure now', 'from this broker, in a topic that is deleted afterwards', b.running ? running(b.running) : begin(b)),
    b.runs.length > 0 && section('Runs', h('code', b.dir), table('runs', 'Saved runs, the last first', [
      ['Run', r => h('a', { href: benchAddress(r.name), 'aria-current': r.name === run?.name ? 'true' : null }, r.name)], ['When', r => moment(r.started), { less: true }],
      ['What', r => asked(r), { wide: true, less: true }], ['Records/s', r => count(r.records_per_second), { num: true }], ['p99', r => r.p99_ms == null ? '–' : ms(r.p99_ms), { num: true }],
      ['Compare', r => r.name === run?.name ? h('span.quiet', 'shown') : r.kind === run?.kind && link(benchAddress(run.name, r.name), r.name === before?.name ? 'compared' : 'compare', unseen(` ${run.name} with ${r.name}`))],
    ], b.runs, { key: r => r.name })),
  ];

  function begin() {
    return [h('form.order', input('records', 'Records', '1000000', 'how many'),
      choice('size', 'Size', [100, 1000, 10000, 100000].map(n => [String(n), `${count(n)} B`]), '100'),
      choice('acks', 'Acks', [['all', 'all: in-sync replicas'], ['1', '1: the leader'], ['0', '0: none']], 'all'),
      choice('compression', 'Compression', ['none', 'lz4', 'zstd', 'snappy', 'gzip'].map(c => [c, c]), 'none'), h('button.button', 'Start')),
    (refused || b.failed) && h('p.note', h('span.critical', icon('critical'), refused || `The last run failed: ${b.failed}`))];
  }
}
const figure = n => n >= 1000 || !n ? count(n) : n.toPrecision(3);
const asked = ({ kind, settings: s }) => [kind, s.records && count(Number(s.records) || 0).replace(/^0$/, s.records), s.size && `${s.size} B`, s.acks && `acks=${s.acks}`, s['compression.type']].filter(Boolean).join(', ');
function running(r) {
  return h('div.progress', h('p', h('strong', r.written ? `${count(r.written)} of ${count(r.records)} records` : 'Warming up.'), r.written > 0 && `, p99 latency ${ms(r.p99_ms)}`),
    h('button', { type: 'button', 'data-do': 'stopBench' }, 'Stop'), h('div.reach', { role: 'img', 'aria-label': `${percent(r.written / r.records)} written` }, h('i.written', { style: { width: `${(r.written / r.records * 100).toFixed(1)}%` } })));
}

// overTime draws one figure of one or two runs, second by second.
function overTime(name, runs, format, width) {
  const t = 112, high = 18, longest = Math.max(2, ...runs.map(r => r.values.length)), top = nice(Math.max(...runs.flatMap(r => r.values)));
  const x = i => i / (longest - 1) * width, y = v => t - v / top * (t - high), mean = r => format(r.values.reduce((a, v) => a + v, 0) / r.values.length);
  return h('figure.chart', h('figcaption', h('span', name)), s('svg', { viewBox: `0 0 ${width} ${t + 18}`, width, height: t + 18, role: 'img',
    'aria-label': `${name}, second by second. On average: ${runs.map(r => `${r.name} ${mean(r)}`).join(', ')}` },
  s('path', { class: 'grid', d: `M0 ${t}H${width}M0 ${high}H${width}` }), s('text', { x: 0, y: 12 }, format(top)),
  runs.map(r => strokes(r.values, x, y).map(p => s('path', { class: r.was ? 'line was' : 'line', d: `M${p.join('L')}` }))),
  s('text', { x: 0, y: t + 15 }, '0 s'), s('text', { x: width, y: t + 15, 'text-anchor': 'end' }, time(longest - 1))));
}

// histogram has a bar for the share of records up to each bound, and an outline for the run before.
function histogram(run, before, width) {
  const of = r => new Map((r?.histogram || []).map(b => [b.up_to_ms, b.share])), is = of(run), was = of(before);
  const bounds = [...new Set([...is.keys(), ...was.keys()])].sort((a, b) => a - b), top = Math.max(...is.values(), ...was.values());
  const t = 140, each = width / bounds.length, y = share => t - (share || 0) / top * (t - 18), every = Math.ceil(bounds.length * 52 / width);
  return h('figure.chart', s('svg', { viewBox: `0 0 ${width} ${t + 18}`, width, height: t + 18, role: 'img', 'aria-label': `Most records took up to ${ms([...is].sort((a, b) => b[1] - a[1])[0][0])}` },
    s('path', { class: 'grid', d: `M0 ${t}H${width}` }),
    bounds.map((b, i) => s('rect', { class: 'share', x: (i * each + 1).toFixed(1), y: y(is.get(b)).toFixed(1), width: Math.max(1, each - 2).toFixed(1), height: (t - y(is.get(b))).toFixed(1) })),
    was.size > 0 && s('path', { class: 'line was', d: `M0 ${t}${bounds.map((b, i) => `V${y(was.get(b)).toFixed(1)}H${((i + 1) * each).toFixed(1)}`).join('')}V${t}` }),
    bounds.map((b, i) => i % every === 0 && s('text', { x: ((i + .5) * each).toFixed(1), y: t + 15, 'text-anchor': 'middle' }, `≤ ${ms(b)}`))));
}

// ---- what people do ----
async function order(method, body) {
  const answer = await fetch('/api/v1/bench', { method, body: body && JSON.stringify(body), headers: { 'Content-Type': 'application/json' } }).catch(() => null);
  refused = answer?.ok ? '' : answer ? (await answer.json()).error : 'The node does not respond.';
  refresh();
}
const stopBench = () => { order('DELETE'); };
document.addEventListener('submit', e => {
  if (!e.target.matches('form.order')) return;
  e.preventDefault();
  const f = Object.fromEntries(new FormData(e.target));
  order('POST', { ...f, records: Number(f.records.replaceAll(/[,\s]/g, '')) || 0, size: Number(f.size) });
});
