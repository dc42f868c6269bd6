// The records of a topic: found by a search, or as they come. The broker sends them as events, in the order
// in which they are shown. Values stay text, so that a number with many digits is not rounded.
'use strict';

const pageSize = 100, most = 1000; // records that a search asks for at a time and that a tail shows; records that are kept
const spans = { 900: 'last 15 minutes', 3600: 'last hour', 86400: 'last 24 hours', 604800: 'last 7 days' };
const beginnings = [['newest', 'newest, then live'], ['all', 'newest first'], ...Object.entries(spans), ['start', 'from the start'], ['offset', 'between two offsets'], ['date', 'between two times'], ['live', 'live, from now on']];
// In ms: the pause before a stream is opened again; the silence after which the page says so, since a tail sends
// something every three seconds; and the silence after which it gives the connection up.
const reconnectAfter = 1000, stalledAfter = 7000, abandonAfter = 60000;
let job = null; // the search or tail that the page shows

// wanted returns what the address asks for. A filter searches the whole topic unless the address says otherwise.
function wanted() {
  const q = new URLSearchParams(location.search);
  const w = Object.fromEntries(['key', 'text', 'field', 'header', 'partition', 'offset', 'from', 'to', 'date', 'until'].map(name => [name, q.get(name) || '']));
  const filters = Boolean(w.key || w.text || w.field || w.header), when = w.offset ? 'around' : q.get('when') || 'newest';
  return { ...w, filters, when: when === 'newest' && filters ? 'all' : when, oldestFirst: ['start', 'offset', 'date'].includes(when) };
}
// consume returns the command that prints what the page shows. The node prints it from its query.
const consume = topic => job?.name === topic && job.command || 'ottla consume --help';

// begin ends what went on before, and asks for what the address says.
function begin(name) {
  endReading();
  const w = wanted(), instant = text => w.when === 'date' && text ? Math.max(0, Date.parse(text)) : null;
  const since = w.when > 0 ? Math.round((now() - w.when) * 1000) : instant(w.date) ?? 0, before = instant(w.until);
  job = { ...w, address: location.pathname + location.search, name, since, before, live: w.when === 'live', began: now(), last: '', topicID: '', ends: null, command: '',
    ...nothingFound(), limit: pageSize, done: false, stopped: false, error: null, broken: null, notice: '' };
  if (isNaN(since) || isNaN(before)) job.error = `“${isNaN(since) ? w.date : w.until}” is not a date, such as 2026-01-02T15:04.`;
  else listen(job);
}
const nothingFound = () => ({ records: [], waiting: [], open: new Set(), read: 0, found: 0, skipped: 0, omitted: 0, omittedAt: '', unreadable: 0, unreadableAt: '',
  left: null, reached: null, oldest: null, newest: null, silent: [] });
// parameters returns the job's filters and, unless they are for a tail, its range.
function parameters(j, tail) {
  const range = j.when === 'around' ? { offset: j.offset }
    : { since: j.since, until: j.before ?? '', order: j.oldestFirst ? 'oldest' : 'newest', ...j.when === 'offset' && { min_offset: j.from, end_offset: j.to } };
  return new URLSearchParams(Object.entries({ key: j.key, text: j.text, field: j.field, header: j.header, partition: j.partition, ...!tail && range }).filter(([, v]) => v !== ''));
}
// listen goes on behind the last event, also when the connection breaks or a proxy responds in the node's place.
async function listen(j) {
  j.source?.abort();
  if (j.live && document.hidden && j.last) return; // until the tab is shown
  const { signal } = j.source = new AbortController();
  while (!signal.aborted) {
    const { status, error } = await receive(j, signal);
    if (signal.aborted) return;
    if (status === 401 || status === 403) Object.assign(j, nothingFound()); // the visitor may no longer see them
    const final = error && status < 500 && status !== 429 && !(status === 404 && j.last); // a deleted topic may come back
    if (final) j.error = error; else j.broken = error || 'the node does not respond';
    render();
    if (final) return;
    await new Promise(resume => setTimeout(resume, status === 429 ? 5 * reconnectAfter : reconnectAfter));
  }
}
// receive takes the events of one response, and returns the status and the node's error if it is a refusal. The position is
// the body of a POST, which an EventSource cannot send: that of a wide topic is too long for the URL or the headers that a proxy takes.
async function receive(j, cancel) {
  const query = parameters(j, j.live), silence = new AbortController();
  if (j.topicID) query.set('topic_id', j.topicID);
  if (!j.live) query.set('limit', Math.max(1, j.limit - j.found));
  if (!j.live && j.when === 'newest') query.set('then', 'live');
  let timers = [];
  const expectEvent = () => {
    timers.forEach(clearTimeout);
    timers = [setTimeout(() => { if (!cancel.aborted) { j.broken = 'the node is slow to respond'; render(); } }, stalledAfter), setTimeout(() => silence.abort(), abandonAfter)];
  };
  try {
    expectEvent();
    const response = await fetch(`/api/v1${topicPath(j.name)}/read?${query}`, { method: 'POST', body: j.last, signal: AbortSignal.any([cancel, silence.signal]) }).catch(() => null);
    if (!response) return {};
    if (!response.ok) {
      const refusal = await response.json().catch(() => null); // that of a proxy is no JSON
      const isPassing = response.status >= 500 || [404, 408, 429].includes(response.status);
      return { status: response.status, error: refusal?.error || !isPassing && `a proxy responds with status ${response.status}` };
    }
    for await (const e of serverEvents(response.body)) {
      if (cancel.aborted) break;
      expectEvent();
      j.last = e.id; j.broken = null; take(j, JSON.parse(e.data)); renderWhenRested();
    }
    return {};
  } finally { timers.forEach(clearTimeout); }
}
// serverEvents yields the whole events of a response, until that ends or breaks.
async function* serverEvents(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const { value, done } = await reader.read().catch(() => ({ done: true }));
    if (done) return;
    const events = (rest + value).split('\n\n');
    rest = events.pop();
    for (const [id, data] of events.map(e => e.split('\n'))) yield { id: id.slice('id: '.length), data: data.slice('data: '.length) };
  }
}
function endReading() { job?.source?.abort(); job = null; }

// take does little, since a tail sends more records than are ever drawn.
function take(j, batch) {
  const came = batch.records || [];
  if (batch.recreated) Object.assign(j, nothingFound(), { began: now(), limit: pageSize, notice: 'The topic was deleted and created again. These are the records of the new one' });
  j.topicID = batch.topic_id; j.command ||= batch.command; j.notice = batch.notice || j.notice;
  j.unreadable += batch.unreadable || 0; j.unreadableAt ||= batch.unreadable_at;
  j.read += batch.read; j.found += batch.found; j.skipped += batch.skipped; j.silent = batch.silent || [];
  j.omitted += batch.omitted || 0; j.omittedAt ||= batch.omitted_at;
  if (j.live) {
    if (j.open.size) j.waiting = latest(came, j.waiting); else j.records = latest(came, j.records);
    return;
  }
  const known = new Set(j.records.map(recordID)); // a single record is sent again after a broken connection
  j.records = [...j.records, ...came.filter(r => !known.has(recordID(r)))].slice(-most);
  j.ends ??= batch.ends; j.left = batch.left; j.reached = batch.until || j.reached;
  if (batch.oldest && !(unix(j.oldest) < unix(batch.oldest))) j.oldest = batch.oldest;
  if (batch.newest && !(unix(j.newest) > unix(batch.newest))) j.newest = batch.newest;
  if (j.when === 'around') j.open = new Set([`${j.partition || 0}@${j.offset}`]);
  if (!batch.done) return;
  j.source.abort();
  if (j.when !== 'newest') { j.done = true; return; }
  Object.assign(j, { live: true, last: j.ends || '', read: 0, found: 0 }); // the tail begins where the search did
  listen(j);
}
const latest = (newer, older) => [...newer, ...older].slice(0, pageSize);
const recordID = r => `${r.partition}@${r.offset}`;

// ---- what is in a record ----
function understand(r) {
  if ('leaves' in r) return;
  r.at = unix(r.timestamp); // NaN if it is no date
  [r.shown, r.binary] = textOrHex(r.value, r.value_base64); // null: the key is deleted
  [r.name, r.binaryKey] = textOrHex(r.key, r.key_base64);
  r.tree = r.shown == null || r.binary ? null : parse(r.value);
  r.leaves = r.tree && typeof r.tree === 'object' ? leaves(r.tree) : null;
}
// textOrHex returns a key, value or header as it is shown and searched, and whether that is hex. Bytes can be
// UTF-8 by chance, as a small integer is, so control characters count as binary too. Package query has the same rule.
function textOrHex(text, base64) {
  if (!base64 && !/[\x00-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f]/.test(text ?? '')) return [text ?? null, false];
  const octets = base64 ? Uint8Array.from(atob(base64), c => c.charCodeAt(0)) : new TextEncoder().encode(text);
  return [Array.from(octets, octet => octet.toString(16).padStart(2, '0')).join(' '), true];
}
// parse reads JSON into a tree that keeps each number as it was written. It returns null for other text, and
// for JSON that is nested deeper than a page can show.
const deepest = 64;
function parse(text) {
  let tokens, i = 0;
  const next = depth => {
    const t = tokens[i++];
    if (t !== '{' && t !== '[') return t;
    if (depth === deepest) throw new RangeError('nested too deep');
    const node = { list: t === '[', items: [] };
    for (; tokens[i] !== '}' && tokens[i] !== ']'; tokens[i] === ',' && i++) node.items.push([node.list ? null : tokens[(i += 2) - 2], next(depth + 1)]);
    i++;
    return node;
  };
  try {
    JSON.parse(text);
    tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|true|false|null|[{}[\],:]/g);
    return next(0);
  } catch { return null; }
}
function pretty(node, depth = 0) {
  if (typeof node === 'string') return h(`span.${node[0] === '"' ? 'string' : 'number'}`, node);
  const [open, close] = node.list ? '[]' : '{}', pad = '  '.repeat(depth + 1);
  if (!node.items.length) return open + close;
  return [open, node.items.map(([key, v], i) => ['\n' + pad, key && [h('span.key', key), ': '], pretty(v, depth + 1), i < node.items.length - 1 && ',']), '\n' + '  '.repeat(depth) + close];
}
// leaves returns the fields by their whole paths, as the field filter reads them: buyer.id, items[0].count, ["a.b"].
function leaves(node, path = '', out = new Map()) {
  const step = (key, i) => !key ? `[${i}]` : /^"(?!\$(key)?")[^.[\]=<>!~*&|()"\\\s]+"$/.test(key) ? (path && '.') + key.slice(1, -1) : `[${key}]`;
  if (typeof node === 'string') out.set(path, node[0] !== '"' ? node : node.includes('\\') ? JSON.parse(node) : node.slice(1, -1));
  else node.items.forEach(([key, v], i) => leaves(v, path + step(key, i), out));
  return out;
}
// pixels estimates the width of a short text. Capitals and wide scripts take more than digits.
const pixels = text => text.length * 8.9 + text.replace(/[^A-Zmw@%\u2e80-\uffff]/g, '').length * 4.5 + 4;
const leastRest = 200; // the width of the column for the fields that have none of their own
// telling picks the fields that differ between the records, those with the fewest values first, as far as
// there is room. They become columns, so that one sees a change by looking down.
function telling(records, { text, field }, room) {
  const seen = new Map(), filtered = field.split(/[=!<>]|\scontains\s/)[0].trim().replace(/^\$\./, '');
  for (const r of records) for (const [name, v] of r.leaves || []) {
    const f = seen.get(name) || { name, values: new Set(), chars: 0, records: 0, hit: filtered === name };
    f.values.add(v); f.records++; f.chars = Math.max(f.chars, v.length); f.hit ||= Boolean(text) && v.toLowerCase().includes(text.toLowerCase().replaceAll('"', ''));
    seen.set(name, f);
  }
  const key = v => records.some(r => r.name === v);
  const useful = [...seen.values()].filter(f => f.chars < 30 && (f.hit || (f.values.size > 1 || records.length < 3) && f.records * 2 >= records.length && ![...f.values].every(key)))
    .map(f => ({ ...f, number: [...f.values].every(v => !isNaN(v)), width: Math.ceil(Math.max(Math.min(40, f.name.length * .85) * 8.9 + 4, ...[...f.values].map(pixels))) }))
    .filter(f => f.hit || !f.number || f.chars < 13) // times and long ids differ always and tell little
    .sort((a, b) => b.hit - a.hit || a.values.size - b.values.size || a.chars - b.chars);
  if (useful.length === seen.size && useful.reduce((sum, f) => sum + f.width + 20, 0) < room) return useful;
  room -= leastRest + 20;
  return useful.filter(f => f.width + 20 < room && (room -= f.width + 20));
}
// otherFields returns those of a record that have no column: first what the search has found, then sentences.
function otherFields(r, fields, text) {
  const rank = v => text && v.toLowerCase().includes(text.toLowerCase()) ? 2 : +v.includes(' '), others = [];
  for (const entry of r.leaves) if (!fields.some(f => f.name === entry[0]) && others.push(entry) === 100) break;
  return others.sort((a, b) => rank(b[1]) - rank(a[1])).slice(0, 12);
}
// fits says whether a record shows anything in the columns. Otherwise its row has the whole value.
const fits = (r, fields) => fields.some(f => r.leaves?.get(f.name));

// ---- the page ----
window.recordsView = name => ({ title: name, path: topicPath(name), cli: consume(name), draw: records });
function records(t, width) {
  if (job?.address !== location.pathname + location.search) begin(t.name);
  const j = job;
  j.records.forEach(understand);
  const days = j.records.some(r => !isToday(r.at)), wide = (least, of) => Math.min(220, Math.ceil(Math.max(least, ...j.records.slice(0, 50).map(r => pixels(of(r))))));
  const first = [days ? 164 : 66, 56, wide(66, r => count(r.offset)), wide(48, r => (r.name || '').slice(0, 30))];
  const fields = telling(j.records, j, width > 780 ? first.reduce((room, w) => room - w - 20, width + 20) : 900);
  const rest = !fields.length || j.records.some(r => fits(r, fields) && r.leaves.size > fields.filter(f => r.leaves.has(f.name)).length);
  const cells = [...first.map(w => `${w}px`), ...fields.map(f => rest ? `${f.width}px` : `minmax(${f.width}px, ${f.width}fr)`), rest ? 'minmax(0, 1fr)' : ''].join(' ');
  const nothing = j.live ? 'Waiting for the next record.' : !j.done ? 'Nothing found yet.' : isPartial(j) ? 'Nothing was found in what could be read.' : j.filters ? 'No record matches.' : 'There is no record in this range.';
  return [
    topicHead(t, '/records'), !t.internal && may('WRITE', t) && h('p.do', changing('produce', 'Write a record', t)),
    queryForm(t, j),
    j.error ? h('p.answer.critical', icon('critical'), h('span', j.error)) : progress(j),
    h(`div.records${j.live ? '.live' : ''}`, { style: { '--fields': cells } },
      j.records.length > 0 && h('div.titles', { 'aria-hidden': 'true' }, h('span', 'Time'), h('span.num', 'Partition'), h('span.num', 'Offset'), h('span', 'Key'),
        fields.map(f => h(`span${f.number ? '.num' : ''}`, { title: f.name }, f.name)), rest && h('span', fields.length ? 'Other fields' : 'Value')),
      j.records.map(r => record(r, j, fields, days))),
    j.done && j.left > 0 && !j.error && h('p.do.more', h('button', { type: 'button', 'data-do': 'more' }, j.oldestFirst ? 'Show newer records' : 'Show older records')),
    !j.records.length && !j.error && h('p.empty', nothing),
  ];
}
function queryForm(t, j) {
  const around = j.when === 'around', when = j.chosen ?? (around ? 'offset' : j.when), local = ms => j.when === 'date' && ms ? dayAndTime(ms / 1000).replace(' ', 'T') : '';
  const whole = { inputmode: 'numeric', pattern: '[0-9]*', title: 'a whole number' }, picker = { type: 'datetime-local', step: 1 };
  return h('form.query', { 'data-do': 'query', role: 'search', 'data-key': j.address },
    input('key', 'Key', j.key, 'exactly'), input('text', 'Text in the value', j.text, 'anywhere'),
    input('field', 'JSON field', j.field, 'buyer.city=Berlin', { title: 'with =, !=, <, >, or contains; join conditions by “and”' }), input('header', 'Header', j.header, 'trace=7'),
    choice('partition', 'Partition', [['', 'all'], ...t.partitions.map(p => [String(p.partition), String(p.partition)])], j.partition), choice('when', 'Range', beginnings, around ? 'offset' : j.when),
    when === 'offset' && [input('from', 'Offset', j.from || j.offset, '0', whole), input('to', 'Before offset', j.to, 'the end', whole)],
    when === 'date' && [input('date', 'Local time, from', local(j.since), null, picker), input('until', 'Local time, before', local(j.before), null, picker)],
    h('button.button', { 'data-key': 'search' }, 'Search'));
}

const isPartial = j => j.silent.length + j.omitted + j.unreadable > 0;
// progress says what was read, and what was not.
function progress(j) {
  const warn = (severity, text) => h(`span.${severity}`, icon(severity), `${text}. `);
  const warnings = [
    j.broken && !j.stopped && warn('critical', `Connecting again: ${j.broken}`), j.notice && warn('warning', j.notice),
    j.omitted > 0 && warn('warning', `${plural(j.omitted, 'record is', 'records are')} too large for the console: see ${j.omittedAt} with ottla consume`),
    j.unreadable > 0 && warn('warning', `${plural(j.unreadable, 'record')} could not be decoded or read, such as ${j.unreadableAt}`),
    j.silent.length > 0 && warn('critical', `${plural(j.silent.length, 'partition')} cannot be read now: ${j.silent.slice(0, 5).join(', ')}${j.silent.length > 5 ? ' …' : ''}`),
  ];
  const stop = !j.done && h('button', { type: 'button', 'data-do': 'stop' }, j.stopped ? 'Resume' : 'Stop');
  if (j.when === 'around') return h('div.progress', h('p', h('strong', `Offset ${count(+j.offset)} of partition ${j.partition || 0}`), '. Two records on each side are shown too. ', warnings));
  return j.live ? tailProgress(j, warnings, stop) : searchProgress(j, warnings, stop);
}
function tailProgress(j, warnings, stop) {
  const older = `${topicPath(j.name)}/records?${new URLSearchParams([...parameters(j, true), ['when', 'all']])}`;
  return h('div.progress', h('p', h('strong', j.stopped ? 'Stopped.' : j.broken ? 'Interrupted.' : j.open.size ? 'Paused while a record is open.' : 'Live.'), ` ${plural(j.read, 'record')} since ${clock(j.began)}`,
    j.filters && `, of which ${count(j.found)} match`, '. ', j.records.length === pageSize && `The newest ${pageSize} are shown. `, link(older, 'Browse and download all'), '. ',
    j.skipped > 0 && h('span.warning', icon('warning'), `${plural(j.skipped, 'more was', 'more were')} not read: they arrive too fast, or were deleted. A search finds all that exist. `), warnings),
    j.waiting.length > 0 ? h('button', { type: 'button', 'data-do': 'release' }, `Show ${count(j.waiting.length)} new`) : stop);
}
function searchProgress(j, warnings, stop) {
  const whole = j.done && !j.left, part = whole ? 1 : j.read / (j.read + j.left || 1), at = iso => h('time', { datetime: iso }, dayAndTime(unix(iso)));
  const range = [j.partition ? `partition ${j.partition}` : 'the topic', j.when === 'offset' && [` from offset ${j.from || 0}`, j.to && ` before offset ${j.to}`],
    j.since > 0 && [' since ', at(new Date(j.since).toISOString())], j.before != null && [' before ', at(new Date(j.before).toISOString())]];
  const homes = new Set(j.records.map(r => r.partition));
  const ordered = j.key && whole && j.records.length > 1 && j.found <= most && (homes.size === 1 ? `, all in partition ${[...homes]}, so their order is guaranteed` : [', ', h('span.warning', icon('warning'), `in ${homes.size} partitions, so their order is not guaranteed`)]);
  const file = (format, name) => h('a', { href: `/api/v1${topicPath(j.name)}/download?${parameters(j)}${j.unreadable ? '&decode=never' : ''}&format=${format}`, download: true, 'data-file': true }, name);
  // Undecoded bytes would not match the filter, so that file would lack records without a sign.
  const files = j.silent.length + j.omitted > 0 || j.unreadable > 0 && j.filters ? 'A download would be incomplete'
    : [`Download all ${j.filters ? 'matches' : 'records'} of this range${j.unreadable ? ', without decoding,' : ''} as `, file('jsonl', 'JSON Lines'), ' or ', file('csv', 'CSV')];
  return h('div.progress.search', h('p', h('strong', `${plural(j.found, 'record')} found${whole ? '' : ' so far'}`), ordered, '. ',
    whole ? [`Searched ${isPartial(j) ? '' : 'all '}${plural(j.read, 'record')} of `, range, j.oldest && j.newest && [', dated ', at(j.oldest), ' to ', at(j.newest)], '. ']
      : [`Searched ${plural(j.read, 'record')} of `, range, j.reached && [j.oldestFirst ? ', up to ' : ', back to ', at(j.reached)], j.left != null && `; about ${count(j.left)} are left`, '. '],
    j.found > most && `The last ${count(most)} that were found are shown. `, warnings), stop,
    h('div.reach', { role: 'progressbar', 'aria-label': 'Searched', 'aria-valuenow': Math.floor(part * 100) }, h('i.searched', { style: { width: `${(part * 100).toFixed(1)}%` } })),
    h('p.ends', h('span', j.oldestFirst ? 'oldest first' : 'newest first'), h('span', files)));
}

const isToday = sec => new Date(sec * 1000).toDateString() === new Date().toDateString();
const dayAndTime = sec => `${new Date(sec * 1000).toLocaleDateString('sv')} ${clock(sec)}`; // Swedish dates are those of ISO 8601
function record(r, j, fields, days) {
  const id = recordID(r), open = j.open.has(id);
  const mark = text => {
    const i = j.text ? text.toLowerCase().indexOf(j.text.toLowerCase()) : -1, skip = i > 60 ? i - 20 : 0; // what was found stays in sight
    return i < 0 ? text.slice(0, 500) : [skip > 0 && '…', text.slice(skip, i), h('mark', text.slice(i, i + j.text.length)), text.slice(i + j.text.length, i + 500)];
  };
  const others = fits(r, fields) && otherFields(r, fields, j.text);
  return h(`details.record${j.when === 'around' && r.offset === +j.offset ? '.asked' : ''}`, { 'data-key': id, open },
    h('summary', isNaN(r.at) ? h('span.quiet', 'not a date') : h('time', { datetime: r.timestamp, title: r.timestamp }, days ? dayAndTime(r.at) : clock(r.at)),
      h('span.num.quiet', { title: `partition ${r.partition}` }, r.partition), h('span.num.quiet', { title: `offset ${r.offset}` }, count(r.offset)), h('span.k', r.name?.slice(0, 500) ?? h('span.quiet', 'none')),
      others ? [fields.map(f => h(`span.f${f.number ? '.num' : ''}${r.leaves.get(f.name) ? '' : '.none'}`, h('b', f.name, ' '), mark(r.leaves.get(f.name) ?? ''))),
        others.length > 0 && h('span.f.rest', others.map(([name, v]) => [h('b', name, ' '), mark(v), ' ']))]
        : h('span.f.all', r.shown ? mark(r.shown) : h('span.quiet', r.shown == null ? 'tombstone' : 'empty'))),
    open && wholeRecord(r, j));
}
function wholeRecord(r, j) {
  const search = q => `${topicPath(j.name)}/records?${new URLSearchParams(q)}`, inHex = note => h('span.quiet', ` (binary, in hex${note})`);
  const digits = r.binaryKey && r.name.replaceAll(' ', ''), integer = [8, 16].includes(digits.length) ? `; ${BigInt.asIntN(digits.length * 4, BigInt('0x' + digits))} as an integer` : '';
  const header = x => {
    const [text, binary] = textOrHex(x.value, x.value_base64);
    return [h('dt', x.name), h('dd', text ?? h('span.quiet', 'null'), binary && inHex(''))];
  };
  const time = isNaN(r.at) ? `${r.timestamp_ms} ms since 1970, which is not a date`
    : [`${dayAndTime(r.at)}.${String(new Date(r.timestamp).getMilliseconds()).padStart(3, '0')} local`, h('div.quiet', r.timestamp)];
  return h('div.whole', h('pre', { tabindex: 0, 'aria-label': 'Value' }, r.tree ? pretty(r.tree) : r.shown ?? 'null (tombstone): it deletes the key in a compacted topic'),
    h('div', h('dl', h('dt', 'Time'), h('dd', time), h('dt', 'Partition'), h('dd', r.partition), h('dt', 'Offset'), h('dd', count(r.offset)),
      h('dt', 'Key'), h('dd', r.name ?? 'none', r.binaryKey && inHex(integer)), r.binary && [h('dt', 'Value'), h('dd', 'binary, in hex')],
      schema('Schema', r.value_schema, `${j.name}-value`), schema('Schema of the key', r.key_schema, `${j.name}-key`)),
    r.headers && [h('h2', 'Headers'), h('dl.headers', r.headers.map(header))], h('h2', 'Groups'), passages(r, j),
    h('p.do', r.shown && h('button', { type: 'button', 'data-do': 'copy', 'data-text': r.shown }, 'Copy value'),
      h('button', { type: 'button', 'data-do': 'copy', 'data-text': commandLine('ottla consume', `-p ${r.partition} --offset ${r.offset} -n 1`, j.name) }, 'Copy as command'),
      r.name && link(search({ key: r.name }), 'All with this key'), link(search({ partition: r.partition, offset: r.offset }), 'Link to this record'))));
}
// passages says which groups have passed an open record. It asks again when the page is redrawn.
function passages(r, j) {
  const path = `${topicPath(j.name)}/passed?partition=${r.partition}&offset=${r.offset}`;
  if (!(performance.now() < r.askAt)) {
    if (!r.askAt) facts.delete(path);
    r.askAt = Infinity;
    ask(path).then(() => { r.askAt = performance.now() + 1500; render(); });
  }
  const { value: known, error } = facts.get(path) ?? {};
  if (!known) return h('p.quiet', error ? `Unknown: ${error}` : 'Loading…');
  return h('div.passed', few(known.groups, g => [groupLink(g.group), g.passed ? ' has passed it' : h('span.warning', ' has not passed it')]),
    known.incomplete ? h('p.quiet', 'Some groups are unknown at the moment.') : !known.groups.length && h('p.quiet', 'No group that you may see reads this topic.'),
    command(commandLine('ottla group passed', '', `${j.name}-${r.partition}@${r.offset}`)));
}

// schema says by which schema of the registry the record became text, or why it did not.
function schema(label, s, prefer) {
  if (!s) return null;
  const words = [s.id || s.guid, s.name && `, ${s.name}`];
  return [h('dt', label), h('dd', s.error ? [words, `: ${s.error}`] : link(subjectPath(s.id ? { id: s.id, prefer } : { guid: s.guid, prefer }), words))];
}

// ---- what people do ----
function stop() { // and go on where it stopped
  job.stopped = !job.stopped;
  job.stopped ? job.source.abort() : listen(job);
}
function release() { // show what came while a record was open
  job.open.clear();
  for (const d of document.querySelectorAll('details.record[open]')) d.open = false;
  if (job.live) { job.records = latest(job.waiting, job.records); job.waiting = []; }
}
function more() { // go on with a search that has reached its limit
  job.limit = job.found + pageSize; job.done = false;
  listen(job);
}
Object.assign(acts, { stop, release, more });
document.addEventListener('submit', e => {
  if (e.target.dataset.do !== 'query') return;
  e.preventDefault();
  const q = new URLSearchParams([...new FormData(e.target)].filter(([name, v]) => v && !(name === 'when' && v === 'newest')));
  for (const name of ['date', 'until']) if (q.has(name)) q.set(name, new Date(q.get(name)).toISOString()); // a link means the same in every time zone
  endReading();
  go(`${location.pathname}?${q}`);
});
document.addEventListener('input', e => {
  if (job && e.target.matches('form.query [name=when]')) { job.chosen = e.target.value; render(); }
});
// A hidden tab gives up its live view: a node has few, and a browser has six connections to it.
document.addEventListener('visibilitychange', () => {
  if (!job?.live || job.stopped) return;
  job.error = null;
  listen(job);
});
document.addEventListener('toggle', e => {
  if (!e.target.matches?.('details.record') || !job) return;
  const id = e.target.dataset.key;
  if (e.target.open === job.open.has(id)) return;
  e.target.open ? job.open.add(id) : job.open.delete(id);
  if (!job.open.size) release();
  render();
}, true);
