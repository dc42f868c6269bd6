// The pages of the mirrors: all of them, and one with its problems and partitions.
// console.js loads this script when one of them is opened.
'use strict';

const mirrorPath = name => `/mirrors/${encodeURIComponent(name)}`;
const mirrorState = m => ({ mirroring: 'Mirroring', paused: 'Paused', promoted: 'Promoted', 'failed-over': 'Failed over' })[m.state] || m.state;
const mirrorProblem = p => ({
  source_truncated: 'source truncated', source_recreated: 'source recreated', source_deleted: 'source deleted', blocked: 'blocked', lag_nears_limit: 'lag nears retention', late_writes: 'late writes',
  older_at_source: 'older records at the source', missed_tombstones: 'missed tombstones', source_stale: 'source is stale',
})[p.problem] || p.problem;
const mirrorLag = x => x.lag_seconds < 0 ? h('span.quiet', '–') : time(x.lag_seconds);

// The node filters and pages, since a mirror may have 10,000 partitions. The last page stays until the next has come.
let lastMirror;
function mirrorsView(name) {
  if (!name) return { title: 'Mirrors', path: '/mirrors', cli: 'ottla mirror list', draw: mirrorList };
  const fields = { filter: word('mirrored').trim(), offset: new URLSearchParams(location.search).get('offset') };
  const query = new URLSearchParams(Object.entries(fields).filter(([, v]) => v)), path = mirrorPath(name) + (query.size ? `?${query}` : '');
  lastMirror = facts.get(path) ?? (lastMirror?.value?.name === name ? lastMirror : undefined);
  return { title: name, path, meanwhile: lastMirror, cli: commandLine('ottla mirror describe', '', name), draw: mirrorDetail };
}

function mirrorList({ answer: said, mirrors: list }) {
  return [
    title('Mirrors'), answer(said),
    list.length ? section('All mirrors', null, table('mirrors', 'Mirrors', [
      ['Mirror', m => [link(mirrorPath(m.name), m.name), m.problem_count > 0 && h('p.doc.warning', icon('warning'), plural(m.problem_count, 'problem')), h('p.doc', `from ${m.source}`)]],
      ['State', mirrorState], ['Behind', mirrorLag, { num: true }], ['Lag', m => count(m.lag), { num: true }],
      ['Topics', m => count(m.topic_count), { num: true, less: true }], ['Partitions', m => count(m.partition_count), { num: true, less: true }],
    ], list, { key: m => m.name, className: 'list.stack.subjects' }))
      : h('p.empty', 'A mirror copies topics from another cluster, with the same offsets: ', command('ottla mirror create --help')),
  ];
}

function mirrorDetail(m) {
  const page = (text, from) => h('a', { href: `${mirrorPath(m.name)}?offset=${from}`, 'data-key': text }, text);
  const problem = (what, means) => h('li', h('span.severity.warning', icon('warning'), 'Warning'), h('div', h('strong', what), h('p', prose(means))));
  const fact = (name, value) => value && [h('dt', name), h('dd', value)], paged = m.matches > m.limit;
  return [
    h('p.path', link('/mirrors', 'Mirrors')), title(m.name), answer(m.answer),
    h('p.do', may('ALTER') && (m.state === 'mirroring' ? changing('pauseMirror', 'Pause', m) : m.state === 'paused' && changing('resumeMirror', 'Resume', m))),
    h('div', m.problem_count > 0 && h('ul.problems.mirror', m.problems.map(text => problem('The mirror', text)),
      m.partition_problems.map(({ count: n, first }) => problem(`${plural(n, 'partition')}: ${mirrorProblem(first)}`, `${first.topic}-${first.partition}: ${first.message}`)))),
    section('Mirror', null, h('dl.next.mirror',
      fact('State', [`${mirrorState(m)} since `, moment(m.since)]), fact('Source', h('code', m.source)), fact('Topics', m.topics && h('code', m.topics)), fact('Excluded', m.exclude && h('code', m.exclude)),
      fact('Copies', ['records', ...m.follows].join(', ').replace('acls', 'ACLs')), fact('Throttle', m.throttle > 0 && speed(m.throttle)),
      fact('Lag', [plural(m.lag, 'record'), m.lag_seconds >= 0 && `, ${time(m.lag_seconds)}`]))),
    m.partition_count > 0 && section('Partitions', 'those with a problem first, then those furthest behind',
      h('div.bar', field('mirrored', 'Filter partitions', 'Filter by topic'),
        h('span.quiet', paged && `${count(m.offset + 1)} to ${count(m.offset + m.partitions.length)} of `, plural(m.matches, 'partition')),
        paged && h('nav.pager', { 'aria-label': 'Pages of partitions' }, m.offset > 0 && page('Previous', Math.max(0, m.offset - m.limit)), m.offset + m.limit < m.matches && page('Next', m.offset + m.limit))),
      m.matches ? table('mirrored', 'Mirrored partitions', [
        ['Partition', p => [link(topicPath(p.topic), `${p.topic}-${p.partition}`), p.problem && h('p.doc.warning', { title: p.message }, icon('warning'), mirrorProblem(p))]],
        ['Phase', p => m.state === 'paused' && p.phase === 'mirroring' ? 'paused' : p.phase], ['Behind', mirrorLag, { num: true }], ['Lag', p => orDash(p.lag), { num: true }],
        ['End offset', p => orDash(p.end_offset), { num: true, less: true }], ['At the source', p => orDash(p.source_end_offset), { num: true, less: true }],
        ['Leader', p => p.leader < 0 ? 'none' : `Broker ${p.leader}`, { num: true, less: true }],
      ], m.partitions, { key: p => `${p.topic}-${p.partition}`, className: 'list.stack.subjects' }) : h('p.empty', 'No topic has this in its name.')),
    h('p.note', 'Behind is the time since a partition last had all records of the source: a failover loses what was written since. Lag is the number of records that it lacks, as of the source’s last response.'),
  ];
}

let filtering;
document.addEventListener('input', e => {
  if (e.target.name !== 'mirrored') return;
  history.replaceState(null, '', location.pathname); // a new filter begins on the first page
  clearTimeout(filtering); filtering = setTimeout(refresh, 150);
});
