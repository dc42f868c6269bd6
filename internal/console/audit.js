// The page of the audit trail. Its filters are in the address. console.js has the table, which a topic's page shows too.
'use strict';

const auditTypes = ['acl', 'broker', 'client-metrics', 'controller', 'feature', 'group', 'mirror', 'policy', 'quota', 'registry', 'subject', 'table', 'token', 'topic', 'transaction', 'user'];
const auditFlags = { user: '--user', resource: '--resource', topic: '--topic', resource_type: '--type', since: '--since', until: '--until' };

window.auditView = () => {
  const query = new URLSearchParams(location.search), address = `/audit${location.search}`;
  const flags = Object.entries(auditFlags).filter(([name]) => query.get(name)).map(([name, flag]) => `${flag} ${quote(query.get(name))}`);
  return { title: 'Audit', path: address, address, interval: 10000, cli: ['ottla audit', ...flags, query.get('sign_ins') && '--sign-ins'].filter(Boolean).join(' '), draw: page => auditPage(page, query) };
};

// localTime returns a time as a field of the type datetime-local takes it.
const localTime = iso => iso && !isNaN(new Date(iso)) ? new Date(new Date(iso) - new Date(iso).getTimezoneOffset() * 60000).toISOString().slice(0, 19) : null;

function auditPage({ answer: said, entries, more }, query) {
  const text = (name, label) => h('label', label, ' ', h('input', { name, type: 'text', autocomplete: 'off', spellcheck: 'false', placeholder: 'name, or prefix*', value: query.get(name) }));
  const when = (name, label) => h('label', label, ' ', h('input', { name, type: 'datetime-local', step: 1, value: localTime(query.get(name)) }));
  const choice = (name, label, options) => h('label', label, ' ', h('select', { name }, options.map(([value, words]) => h('option', { value, selected: value === (query.get(name) ?? '') }, words))));
  const older = new URLSearchParams(query);
  if (more) older.set('until', entries.at(-1).time);
  return [
    title('Audit'), answer(said),
    h('form.bar', { id: 'audit-filter' }, choice('sign_ins', 'Show', [['', 'changes'], ['true', 'sign-ins']]), text('user', 'User'), text('resource', 'Resource'), query.get('topic') && text('topic', 'Topic'),
      choice('resource_type', 'Type', [['', 'any'], ...auditTypes.map(t => [t, t])]), when('since', 'From'), when('until', 'Before'), h('button', { type: 'submit' }, 'Filter')),
    entries.length > 0 && auditTable(entries),
    more && h('p.do', h('a.button', { href: `/audit?${older}` }, 'Older entries')),
    h('p.note', 'You see the changes of the resources that you may describe. The oldest entries are dropped when the trail is full; the nodes’ logs have all.'),
  ];
}

document.addEventListener('submit', e => {
  if (e.target.id !== 'audit-filter') return;
  e.preventDefault();
  const given = [...new FormData(e.target)].filter(([, value]) => value).map(([name, value]) => [name, name === 'since' || name === 'until' ? new Date(value).toISOString() : value.trim()]);
  go(given.length ? `/audit?${new URLSearchParams(given)}` : '/audit');
});
