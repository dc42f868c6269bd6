// The page of the audit trail. Its filters are in the address. console.js has the table, which a topic's page shows too.
'use strict';

const auditTypes = ['acl', 'broker', 'client-metrics', 'controller', 'feature', 'group', 'mirror', 'policy', 'quota', 'registry', 'subject', 'table', 'token', 'topic', 'transaction', 'user'];
const auditActions = ['create', 'alter', 'delete', 'add-partitions', 'trim', 'reassign', 'seek', 'produce', 'replay', 'register', 'abort']; // the common ones
const auditFlags = { user: '--user', action: '--action', search: '--search', resource: '--resource', topic: '--topic', resource_type: '--type', since: '--since', until: '--until' };

window.auditView = () => {
  const query = new URLSearchParams(location.search), address = `/audit${location.search}`;
  const flags = Object.entries(auditFlags).filter(([name]) => query.get(name)).map(([name, flag]) => `${flag} ${quote(query.get(name))}`);
  return { title: 'Audit', path: address, address, interval: 6000, cli: ['ottla audit', ...flags, query.get('sign_ins') && '--sign-ins'].filter(Boolean).join(' '), draw: page => auditPage(page, query) };
};

function auditPage({ answer: said, entries, more }, query) {
  const text = (name, label, more) => h('label', label, ' ', h('input', { name, type: 'text', autocomplete: 'off', spellcheck: 'false', placeholder: 'name, prefix*', value: query.get(name), ...more }));
  const when = (name, label) => h('label', label, ' ', h('input', { name, type: 'datetime-local', step: 1, value: localTime(query.get(name)) }));
  const choice = (name, label, options) => h('label', label, ' ', h('select', { name }, options.map(([value, words]) => h('option', { value, selected: value === (query.get(name) ?? '') }, words))));
  const older = new URLSearchParams(query);
  if (more) older.set('until', entries.at(-1).time);
  return [
    title('Audit'), answer(said),
    h('form.bar', { id: 'audit-filter', 'data-key': location.search }, choice('sign_ins', 'Show', [['', 'changes'], ['true', 'sign-ins']]), text('user', 'User'),
      text('action', 'Action', { placeholder: 'any', list: 'audit-actions' }), h('datalist', { id: 'audit-actions' }, [...new Set([...auditActions, ...entries.map(e => e.action)])].map(value => h('option', { value }))),
      text('resource', 'Resource', { placeholder: 'part, prefix*', value: query.get('resource') ?? query.get('search') }), query.get('topic') && text('topic', 'Topic'),
      choice('resource_type', 'Type', [['', 'any'], ...auditTypes.map(t => [t, t])]), when('since', 'From'), when('until', 'Before'), h('button', { type: 'submit' }, 'Filter')),
    entries.length > 0 && auditTable(entries),
    more && h('p.do', h('a.button', { href: `/audit?${older}` }, 'Older entries')),
    h('p.note', 'You see the changes of the resources that you may describe. The oldest entries are dropped when the trail is full; the nodes’ logs have all.'),
  ];
}

document.addEventListener('submit', e => {
  if (e.target.id !== 'audit-filter') return;
  e.preventDefault();
  const given = [...new FormData(e.target)].filter(([, value]) => value).map(([name, value]) => [
    name === 'resource' && !value.trim().endsWith('*') ? 'search' : name, name === 'since' || name === 'until' ? new Date(value).toISOString() : value.trim()]);
  go(given.length ? `/audit?${new URLSearchParams(given)}` : '/audit');
});
