// The pages of the schema registry: its subjects, and one subject with its versions and their differences.
// console.js loads this script when one of them is opened.
'use strict';

// schemasView is the screen of /schemas and /schemas/subject. They refresh seldom, since each row takes requests to the registry.
function schemasView() { return { ...location.pathname === '/schemas' ? subjectsView() : subjectView(), interval: 6000 }; }

// ---- all subjects ----
// The node filters and pages, since there may be 100,000 subjects. So each letter of a filter makes a new
// path, and the last list stays until the response has come.
let lastSubjects;
function subjectsView() {
  const fields = { filter: word('subjects').trim(), offset: new URLSearchParams(location.search).get('offset') };
  const query = new URLSearchParams(Object.entries(fields).filter(([, v]) => v)), path = query.size ? `/schemas?${query}` : '/schemas';
  lastSubjects = facts.get(path) ?? lastSubjects;
  return { title: 'Schemas', path, meanwhile: lastSubjects, cli: 'ottla schema list', draw: subjects };
}
function subjects({ answer: said, off, total, matches, offset, limit, subjects: list }) {
  if (off) return [title('Schemas'), answer(said), h('p.lead', 'To switch it on, set ', command('ottla.schema.registry.listener=0.0.0.0:8081'),
    ' on every broker, and restart them. The Helm chart does that with ', command('schemaRegistry.enabled=true'),
    '. To show another registry here, set ', h('code', 'ottla.console.schema.registry.url'), '.')];
  const page = (text, from) => h('a', { href: `/schemas?offset=${from}`, 'data-key': text }, text);
  return [
    title('Schemas'), answer(said),
    total > 0 && h('div.bar', field('subjects', 'Filter subjects', 'Filter by name'),
      h('span.quiet', matches > limit && `${count(offset + 1)} to ${count(offset + list.length)} of `, plural(matches, 'subject')),
      matches > limit && h('nav.pager', { 'aria-label': 'Pages of subjects' }, offset > 0 && page('Previous', Math.max(0, offset - limit)), offset + limit < matches && page('Next', offset + limit))),
    list.length > 0 && subjectsTable(list),
    !list.length && total > 0 && h('p.empty', 'No subject has this in its name.'),
    h('p.note', 'The console does not change schemas. Serializers register theirs, and so does ', command('ottla schema register orders-value order.avsc'),
      '. For another registry than the cluster’s own, add ', h('code', '--registry URL'), '.'),
  ];
}

// ---- one subject ----
function subjectView() {
  const q = new URLSearchParams(location.search), name = q.get('name') || q.get('id') || q.get('guid') || '', path = `/schemas/subject?${q}`, page = get(path);
  return { title: page?.subject ?? name, address: path, path, cli: page ? subjectCommand(page) : 'ottla schema list', draw: subject };
}
function subjectCommand({ subject: name, against, shown: { version } }) {
  return against ? `${commandLine('ottla schema diff', '', name)} ${against} ${version}` : commandLine('ottla schema get', `--version ${version}`, name);
}

function subject(page) {
  const { subject: name, shown, versions } = page, to = (version, against) => subjectPath({ name, version, ...against && { against } });
  const number = (field, label, value) => input(field, label, value, null, { type: 'number', min: page.first, max: page.last, required: true });
  const previous = versions.find(v => v.version === shown.version)?.previous;
  return [
    h('p.path', link('/schemas', 'Schemas')), title(name), answer(page.answer),
    page.first < page.last && h('form.query.compare', { 'data-do': 'compare', 'data-name': name, 'aria-label': 'Compare two versions' },
      number('against', 'From version', page.against || previous || shown.version), number('version', 'To version', shown.version), h('button.button', 'Compare')),
    page.against > 0 && section(`Changes from version ${page.against} to ${shown.version}`, null, page.difference ? difference(page.difference) : h('p.empty', 'The two versions have the same content.')),
    section(`Version ${shown.version}`, shown.deleted && 'deleted; records that name its id can still be read', h('div.whole', h('pre', { tabindex: 0, 'aria-label': 'Schema' }, shown.schema),
      h('dl', h('dt', 'Type'), h('dd', schemaType(shown.schemaType)), h('dt', 'Id'), h('dd', shown.id), shown.guid && [h('dt', 'GUID'), h('dd', shown.guid)],
        shown.references && [h('dt', 'References'), h('dd', h('ul', shown.references.map(r =>
          h('li', h('code', r.name), h('div', link(subjectPath({ name: r.subject, version: r.version }), `${r.subject}, version ${r.version}`))))))],
        h('dd.do', h('button', { type: 'button', 'data-do': 'copy', 'data-text': shown.schema }, 'Copy schema'))))),
    section('Versions', null, table('versions', 'Versions, the newest first', [
      ['Version', v => [h('a', { href: to(v.version), 'aria-current': v.version === shown.version && 'true' }, `Version ${v.version}`), v.deleted && h('span.tag.quiet', 'deleted')]],
      ['Id', v => v.id], ['Type', v => schemaType(v.type), { less: true }],
      ['Changes', v => v.previous ? h('a', { href: to(v.version, v.previous), 'aria-label': `since version ${v.previous}, in version ${v.version}` }, `since version ${v.previous}`) : h('span.quiet', '–')],
    ], versions, { key: v => v.version, className: 'list.versions' }),
      (page.newer > 0 || page.older > 0) && h('nav.pager', { 'aria-label': 'Pages of versions' }, page.newer > 0 && link(to(page.newer), 'Newer'), page.older > 0 && link(to(page.older), 'Older'))),
  ];
}
// difference shows runs of lines as a unified diff. They have signs, so that colour is not the only mark.
function difference(hunks) {
  const kinds = { kept: ['span', ' '], removed: ['del', '-'], added: ['ins', '+'] };
  const line = ({ change, text }) => h(kinds[change][0], `${kinds[change][1]} ${text}\n`);
  return h('pre.difference', { tabindex: 0, 'aria-label': 'Changes' }, hunks.map(lines => [h('span.quiet', `From line ${lines.find(l => l.to)?.to ?? 1}\n`), lines.map(line)]));
}

// ---- what people do ----
let typing;
document.addEventListener('input', e => {
  if (e.target.name !== 'subjects') return;
  history.replaceState(null, '', '/schemas'); // a new filter begins on the first page
  clearTimeout(typing); typing = setTimeout(refresh, 150);
});
document.addEventListener('submit', e => {
  if (e.target.dataset.do !== 'compare') return;
  e.preventDefault();
  go(subjectPath({ name: e.target.dataset.name, ...Object.fromEntries(new FormData(e.target)) }));
});
