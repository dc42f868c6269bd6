// The records of a topic: found by a search, or as they come. The broker sends them as events, in the order
// in which they are shown. Values stay text, so that a number with many digits is not rounded.
'use strict';

const pageSize = 100, most = 1000; // records that a search asks for at a time and that a tail shows; records that are kept
const spans = { 900: 'last 15 minutes', 3600: 'last hour', 86400: 'last 24 hours', 604800: 'last 7 days' };
const beginnings = [['newest', 'newest, then live'], ['all', 'newest first'], ...Object.entries(spans), ['start', 'from the start'], ['offset', 'from an offset'], ['date', 'from a date'], ['live', 'live, from now on']];
const reconnectAfter = 3000; // ms, as an EventSource does
let job = null; // the search or tail that the page shows

// wanted returns what the address asks for. A filter searches the whole topic unless the address says otherwise.
function wanted() {
  const q = new URLSearchParams(location.search), [key, text, field, partition, offset, from, date] = ['key', 'text', 'field', 'partition', 'offset', 'from', 'date'].map(name => q.get(name) || '');
  const filters = Boolean(key || text || field), when = offset ? 'around' : q.get('when') || 'newest';
  return { key, text, field, partition, offset, from, date, filters, when: when === 'newest' && filters ? 'all' : when, oldestFirst: ['start', 'offset', 'date'].includes(when) };
}
// consume returns the command that reads the range that the page shows.
function consume(topic) {
  const w = wanted(), date = new Date(w.date);
  const from = { around: `${quote(w.offset)} -n 1`, newest: '-10', live: 'end', offset: `${quote(w.from || '0')} -e`, date: !isNaN(date) && `@${date.toISOString()} -e` }[w.when] || (w.when > 0 ? `@${w.when / 60}m -e` : 'start -e');
  return commandLine('ottla consume', `${w.partition ? `-p ${quote(w.partition)} ` : ''}--offset ${from}${w.key ? ` --key ${quote(w.key)}` : ''}`, topic);
}
// begin ends what went on before, and asks for what the address says.
function begin(name) {
  end();
  const w = wanted(), since = w.when === 'date' ? Date.parse(w.date) : w.when > 0 ? Math.round(Date.now() - w.when * 1000) : 0;
  job = { ...w, address: location.pathname + location.search, name, since, live: w.when === 'live', began: now(), records: [], waiting: [], open: new Set(), last: '', ends: null,
    read: 0, found: 0, skipped: 0, omitted: 0, omittedAt: '', left: null, until: null, oldest: null, newest: null, silent: [], limit: pageSize, done: false, stopped: false, error: null };
  if (isNaN(since)) job.error = `“${w.date}” is not a date, such as 2026-01-02T15:04.`;
  else listen(job);
}
// parameters returns the job's filters and, unless they are for a tail, its range.
function parameters(j, tail) {
  const range = j.when === 'around' ? { offset: j.offset } : { since: Math.max(0, j.since), order: j.oldestFirst ? 'oldest' : 'newest', min_offset: j.when === 'offset' ? j.from : '' };
  return new URLSearchParams(Object.entries({ key: j.key, text: j.text, field: j.field, partition: j.partition, ...!tail && range }).filter(([, v]) => v !== ''));
}
// listen goes on behind the last event, also when the connection breaks. The position is the body of a POST,
// which an EventSource cannot send: that of a wide topic is too long for the URL or the headers that a proxy takes.
async function listen(j) {
  j.source?.abort();
  if (j.live && document.hidden && j.last) return; // until the tab is shown
  const { signal } = j.source = new AbortController();
  while (!signal.aborted) {
    const url = `/api/v1${topicPath(j.name)}/read?${parameters(j, j.live)}${j.live ? '' : `&limit=${Math.max(1, j.limit - j.found)}`}`;
    const answer = await fetch(url, { method: 'POST', body: j.last, signal }).catch(() => null);
    if (answer && !answer.ok) {
      const refusal = await answer.json().catch(() => null); // that of a proxy is no JSON
      if (signal.aborted) return;
      j.error = refusal?.error || 'The node does not respond.';
      return render();
    }
    for await (const e of answer ? serverEvents(answer.body) : []) {
      if (signal.aborted) return;
      j.last = e.id; take(j, JSON.parse(e.data)); renderWhenRested();
    }
    await new Promise(resume => setTimeout(resume, reconnectAfter));
  }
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
function end() { job?.source?.abort(); job = null; }

// take does little, since a tail sends more records than are ever drawn.
function take(j, batch) {
  const came = batch.records || [];
  j.read += batch.read; j.found += batch.found; j.skipped += batch.skipped; j.silent = batch.silent || [];
  j.omitted += batch.omitted || 0; j.omittedAt ||= batch.omitted_at;
  if (j.live) {
    for (const r of came) r.at = unix(r.timestamp);
    came.sort((a, b) => b.at - a.at || b.partition - a.partition || b.offset - a.offset);
    if (j.open.size) j.waiting = latest(came, j.waiting); else j.records = latest(came, j.records);
    return;
  }
  const known = new Set(j.records.map(recordID)); // a single record is sent again after a broken connection
  j.records = [...j.records, ...came.filter(r => !known.has(recordID(r)))].slice(-most);
  j.ends ??= batch.ends; j.left = batch.left; j.until = batch.until || j.until;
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
  r.at = unix(r.timestamp);
  const hex = base64 => Array.from(atob(base64), c => c.charCodeAt(0).toString(16).padStart(2, '0')).join(' ');
  r.shown = r.value ?? (r.value_base64 ? hex(r.value_base64) : null); // null: the key is deleted
  r.name = r.key ?? (r.key_base64 ? hex(r.key_base64) : null);
  r.tree = r.value == null ? null : parse(r.value);
  r.leaves = r.tree && typeof r.tree === 'object' ? leaves(r.tree) : null;
}
// parse reads JSON into a tree that keeps each number as it was written.
function parse(text) {
  try { JSON.parse(text); } catch { return null; }
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*|true|false|null|[{}[\],:]/g) || [];
  let i = 0;
  const next = () => {
    const t = tokens[i++];
    if (t !== '{' && t !== '[') return t;
    const node = { list: t === '[', items: [] };
    for (; tokens[i] !== '}' && tokens[i] !== ']'; tokens[i] === ',' && i++) node.items.push(node.list ? [null, next()] : [tokens[(i += 2) - 2], next()]);
    i++;
    return node;
  };
  return next();
}
function pretty(node, depth = 0) {
  if (typeof node === 'string') return h(`span.${node[0] === '"' ? 'string' : 'number'}`, node);
  const [open, close] = node.list ? '[]' : '{}', pad = '  '.repeat(depth + 1);
  if (!node.items.length) return open + close;
  return [open, node.items.map(([key, v], i) => ['\n' + pad, key && [h('span.key', key), ': '], pretty(v, depth + 1), i < node.items.length - 1 && ',']), '\n' + '  '.repeat(depth) + close];
}
// leaves returns the fields by their whole paths, as the field filter reads them: buyer.id, items[0].count, ["a.b"].
function leaves(node, path = '', out = new Map()) {
  const step = (key, i) => !key ? `[${i}]` : /^"[^.[\]="\\\s]+"$/.test(key) ? (path && '.') + key.slice(1, -1) : `[${key}]`;
  if (typeof node === 'string') out.set(path, node.replace(/^"|"$/g, ''));
  else node.items.forEach(([key, v], i) => leaves(v, path + step(key, i), out));
  return out;
}
// telling picks the fields that differ between the records, those with the fewest values first, as far as
// there is room. They become columns, so that one sees a change by looking down.
function telling(records, { text, field }, room) {
  const seen = new Map();
  for (const r of records) for (const [name, v] of r.leaves || []) {
    const f = seen.get(name) || { name, values: new Set(), chars: 0, hit: field.split('=')[0].trim() === name };
    f.values.add(v); f.chars = Math.max(f.chars, v.length); f.hit ||= Boolean(text) && v.toLowerCase().includes(text.toLowerCase().replaceAll('"', ''));
    seen.set(name, f);
  }
  const key = v => records.some(r => r.name === v);
  return [...seen.values()].filter(f => f.hit || (f.values.size > 1 || records.length < 3) && f.chars < 30 && ![...f.values].every(key))
    .map(f => ({ ...f, number: [...f.values].every(v => !isNaN(v)), width: Math.ceil(Math.min(40, Math.max(f.chars, f.name.length * .85)) * 8.9 + 4) }))
    .filter(f => f.hit || !f.number || f.chars < 13) // times and long ids differ always and tell little
    .sort((a, b) => b.hit - a.hit || a.values.size - b.values.size || a.chars - b.chars)
    .filter(f => (room -= f.width + 20) > 0);
}

// ---- the page ----
function records(t, width) {
  if (job?.address !== location.pathname + location.search) begin(t.name);
  const j = job;
  j.records.forEach(understand);
  const fields = telling(j.records, j, width > 780 ? width - 470 : 900), days = j.records.some(r => !isToday(r.at));
  const wide = (least, of) => Math.min(220, Math.ceil(Math.max(least, ...j.records.slice(0, 50).map(of)) * 8.9 + 4));
  const cells = `${days ? 164 : 66}px 56px ${wide(7, r => count(r.offset).length)}px ${wide(5, r => (r.name || '').length)}px ${fields.length ? fields.map(f => `${f.width}px`).join(' ') : '1fr'}`;
  return [
    topicHead(t, '/records'), !t.internal && may('WRITE', t) && h('p.do', changing('produce', 'Write a record', t)),
    queryForm(t, j),
    j.error ? h('p.answer.critical', icon('critical'), h('span', j.error)) : progress(j),
    h(`div.records${j.live ? '.live' : ''}`, { style: { '--fields': cells } },
      j.records.length > 0 && h('div.titles', { 'aria-hidden': 'true' }, h('span', 'Time'), h('span.num', 'Partition'), h('span.num', 'Offset'), h('span', 'Key'),
        fields.length ? fields.map(f => h(`span${f.number ? '.num' : ''}`, { title: f.name }, f.name)) : h('span', 'Value')),
      j.records.map(r => record(r, j, fields, days))),
    j.done && j.left > 0 && h('p.do.more', h('button', { type: 'button', 'data-do': 'more' }, j.oldestFirst ? 'Show newer records' : 'Show older records')),
    !j.records.length && !j.error && h('p.empty', j.live ? 'Waiting for the next record.' : !j.done ? 'Nothing found yet.' : j.filters ? 'No record matches.' : 'There is no record in this range.'),
  ];
}
function queryForm(t, j) {
  const around = j.when === 'around', when = j.chosen ?? (around ? 'offset' : j.when), local = j.when === 'date' && !isNaN(j.since) ? dayAndTime(j.since / 1000).replace(' ', 'T') : '';
  return h('form.query', { 'data-do': 'query', role: 'search', 'data-key': j.address },
    input('key', 'Key', j.key, 'exactly'), input('text', 'Text in the value', j.text, 'anywhere'), input('field', 'JSON field', j.field, 'buyer.city=Berlin'),
    choice('partition', 'Partition', [['', 'all'], ...t.partitions.map(p => [String(p.partition), String(p.partition)])], j.partition), choice('when', 'Range', beginnings, around ? 'offset' : j.when),
    when === 'offset' && input('from', 'Offset', j.from || j.offset, '0', { inputmode: 'numeric', pattern: '[0-9]*', title: 'a whole number' }),
    when === 'date' && input('date', 'Local time', local, null, { type: 'datetime-local', step: 1, required: true }),
    h('button.button', { 'data-key': 'search' }, 'Search'));
}
function input(name, label, value, placeholder, more) {
  return h('label', { 'data-key': name }, h('span', label), h('input', { name, value, type: 'text', autocomplete: 'off', spellcheck: 'false', placeholder, ...more }));
}
function choice(name, label, options, chosen) {
  return h('label', h('span', label), h('select', { name }, options.map(([value, text]) => h('option', { value, selected: value === chosen }, text))));
}

// progress says what was read, and what was not.
function progress(j) {
  const unread = j.silent.length > 0 && h('span.critical', icon('critical'), `${plural(j.silent.length, 'partition')} cannot be read now: ${j.silent.slice(0, 5).join(', ')}${j.silent.length > 5 ? ' …' : ''}.`);
  const omitted = j.omitted > 0 && h('span.warning', icon('warning'), `${plural(j.omitted, 'record is', 'records are')} too large for the console: see ${j.omittedAt} with ottla consume. `);
  const silent = omitted ? h('span', omitted, unread) : unread;
  const stop = !j.done && h('button', { type: 'button', 'data-do': 'stop' }, j.stopped ? 'Resume' : 'Stop');
  if (j.when === 'around') return h('div.progress', h('p', h('strong', `Offset ${count(+j.offset)} of partition ${j.partition || 0}`), '. Two records on each side are shown too. ', silent));
  return j.live ? tailProgress(j, silent, stop) : searchProgress(j, silent, stop);
}
function tailProgress(j, silent, stop) {
  const older = `${topicPath(j.name)}/records?${new URLSearchParams([...parameters(j, true), ['when', 'all']])}`;
  return h('div.progress', h('p', h('strong', j.stopped ? 'Stopped.' : j.open.size ? 'Paused while a record is open.' : 'Live.'), ` ${plural(j.read, 'record')} since ${clock(j.began)}`,
    j.filters && `, of which ${count(j.found)} match`, '. ', j.records.length === pageSize && `The newest ${pageSize} are shown. `, link(older, 'Browse and download all'), '. ',
    j.skipped > 0 && h('span.warning', icon('warning'), `${plural(j.skipped, 'more was', 'more were')} not read: they arrive too fast. A search finds each of them. `), silent),
    j.waiting.length > 0 ? h('button', { type: 'button', 'data-do': 'release' }, `Show ${count(j.waiting.length)} new`) : stop);
}
function searchProgress(j, silent, stop) {
  const whole = j.done && !j.left, part = whole ? 1 : j.read / (j.read + j.left || 1), at = iso => h('time', { datetime: iso }, dayAndTime(unix(iso)));
  const range = [j.partition ? `partition ${j.partition}` : 'the topic', j.when === 'offset' && ` from offset ${j.from || 0}`, j.since > 0 && [' since ', at(new Date(j.since).toISOString())]];
  const homes = new Set(j.records.map(r => r.partition));
  const ordered = j.key && whole && j.records.length > 1 && j.found <= most && (homes.size === 1 ? `, all in partition ${[...homes]}, so their order is guaranteed` : [', ', h('span.warning', icon('warning'), `in ${homes.size} partitions, so their order is not guaranteed`)]);
  const file = (format, name) => h('a', { href: `/api/v1${topicPath(j.name)}/download?${parameters(j)}&format=${format}`, download: true, 'data-file': true }, name);
  return h('div.progress.search', h('p', h('strong', `${plural(j.found, 'record')} found${whole ? '' : ' so far'}`), ordered, '. ',
    whole ? [`Searched ${silent ? '' : 'all '}${plural(j.read, 'record')} of `, range, j.oldest && [', dated ', at(j.oldest), ' to ', at(j.newest)], '. ']
      : [`Searched ${plural(j.read, 'record')} of `, range, j.until && [j.oldestFirst ? ', up to ' : ', back to ', at(j.until)], j.left != null && `; about ${count(j.left)} are left`, '. '],
    j.found > most && `The last ${count(most)} that were found are shown. `, silent), stop,
    h('div.reach', { role: 'progressbar', 'aria-label': 'Searched', 'aria-valuenow': Math.floor(part * 100) }, h('i.searched', { style: { width: `${(part * 100).toFixed(1)}%` } })),
    h('p.ends', h('span', j.oldestFirst ? 'oldest first' : 'newest first'), h('span', `Download all ${j.filters ? 'matches' : 'records'} of this range as `, file('jsonl', 'JSON Lines'), ' or ', file('csv', 'CSV'))));
}

const isToday = sec => new Date(sec * 1000).toDateString() === new Date().toDateString();
const dayAndTime = sec => `${new Date(sec * 1000).toLocaleDateString('sv')} ${clock(sec)}`; // Swedish dates are those of ISO 8601
function record(r, j, fields, days) {
  const id = recordID(r), open = j.open.has(id), size = (r.shown || '').length;
  const mark = text => {
    const i = j.text ? text.toLowerCase().indexOf(j.text.toLowerCase()) : -1;
    return i < 0 ? text : [text.slice(0, i), h('mark', text.slice(i, i + j.text.length)), text.slice(i + j.text.length)];
  };
  const search = q => `${topicPath(j.name)}/records?${new URLSearchParams(q)}`;
  return h(`details.record${j.when === 'around' && r.offset === +j.offset ? '.asked' : ''}`, { 'data-key': id, open },
    h('summary', h('time', { datetime: r.timestamp, title: r.timestamp }, days ? dayAndTime(r.at) : clock(r.at)), h('span.num.quiet', { title: `partition ${r.partition}` }, r.partition),
      h('span.num.quiet', { title: `offset ${r.offset}` }, count(r.offset)), h('span.k', r.name ?? h('span.quiet', 'none')),
      r.leaves && fields.length ? fields.map(f => h(`span.f${f.number ? '.num' : ''}${r.leaves.get(f.name) ? '' : '.none'}`, h('b', f.name, ' '), mark(r.leaves.get(f.name) ?? '')))
        : h('span.f.all', r.shown == null ? h('span.quiet', 'tombstone') : mark(r.shown.slice(0, 500)))),
    open && h('div.whole', h('pre', { tabindex: 0, 'aria-label': 'Value' }, r.tree ? pretty(r.tree) : r.shown ?? 'null (tombstone): it deletes the key in a compacted topic'),
      h('dl', h('dt', 'Time'), h('dd', r.timestamp), h('dt', 'Partition'), h('dd', r.partition), h('dt', 'Offset'), h('dd', count(r.offset)), h('dt', 'Key'), h('dd', r.name ?? 'none'),
        schema('Schema', r.value_schema, `${j.name}-value`), schema('Schema of the key', r.key_schema, `${j.name}-key`), (r.headers || []).map(x => [h('dt', x.name), h('dd', x.value ?? x.value_base64 ?? 'null')]),
        h('dd.do', size > 0 && h('button', { type: 'button', 'data-do': 'copy', 'data-text': r.shown }, 'Copy value'), h('button', { type: 'button', 'data-do': 'copy', 'data-text': commandLine('ottla consume', `-p ${r.partition} --offset ${r.offset} -n 1`, j.name) }, 'Copy as command'), r.key && link(search({ key: r.key }), 'All with this key'),
          link(search({ partition: r.partition, offset: r.offset }), 'Link to this record')))));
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
document.addEventListener('submit', e => {
  if (e.target.dataset.do !== 'query') return;
  e.preventDefault();
  const q = new URLSearchParams([...new FormData(e.target)].filter(([name, v]) => v && !(name === 'when' && v === 'newest')));
  if (q.has('date')) q.set('date', new Date(q.get('date')).toISOString()); // a link means the same in every time zone
  end();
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
