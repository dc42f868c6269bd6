// The timeline of events and changes: its page, whose filters are in the address, and the section on other pages.
'use strict';

const eventKinds = ['problem_began', 'problem_ended', 'node_started', 'node_stopped', 'node_fenced', 'node_unfenced', 'node_evicted', 'node_demoted', 'controller_changed',
  'leaders_changed', 'isr_shrank', 'isr_grew', 'move_ended', 'upgrade_ended', 'rebalance', 'events_dropped', 'change'];
const eventsPath = query => `/events?${new URLSearchParams(query)}`;

const eventsTable = events => table('events', 'Events, the newest first', [
  ['When', e => fullMoment(e.time)],
  ['What', e => [e.severity === 'info' ? h('bdi', e.summary) : h(`span.${e.severity}`, icon(e.severity), h('bdi', e.summary)),
    e.facts && h('p.doc', h('bdi', e.facts)), e.details && h('p.doc', prose(e.details))], { wide: true }],
  ['About', e => few([...e.group ? [groupLink(e.group)] : [], ...(e.nodes ?? []).map(node => link(eventsPath({ node }), `Node ${node}`)), ...(e.topics ?? []).map(t => topicLink(t.name))], x => x)],
], events, { key: e => `${e.time} ${e.recorded_by} ${e.kind}`, className: 'list.stack.audit.events' });

// A topic's changes, and a group's rebalances, have sections of their own.
window.eventsSection = query => {
  const events = get(latestEvents(query))?.events.filter(e => !query.topic || !e.change) ?? [];
  return h('div', unknown('The events are', latestEvents(query)), events.length > 0 && section('Events', link(eventsPath(query), 'All events'), eventsTable(events)));
};

window.eventsView = () => {
  const query = new URLSearchParams(location.search), address = `/events${location.search}`;
  const flags = ['node', 'topic', 'group', 'kind', 'since', 'until'].filter(name => query.get(name)).map(name => `--${name} ${quote(query.get(name))}`);
  return { title: 'Events', path: address, address, interval: 6000, cli: ['ottla events', ...flags].join(' '), draw: page => eventsPage(page, query) };
};

function eventsPage({ answer: said, events, more }, query) {
  const text = (name, label, placeholder) => h('label', label, ' ', h('input', { name, type: 'text', autocomplete: 'off', spellcheck: 'false', placeholder, value: query.get(name) }));
  const when = (name, label) => h('label', label, ' ', h('input', { name, type: 'datetime-local', step: 1, value: localTime(query.get(name)) }));
  const older = new URLSearchParams(query);
  if (more) older.set('until', events.at(-1).time);
  return [
    title('Events'), answer(said),
    h('form.bar', { id: 'events-filter', 'data-key': location.search }, text('node', 'Node', 'id'), text('topic', 'Topic', 'name, prefix*'), text('group', 'Group', 'name, prefix*'),
      h('label', 'Kind ', h('select', { name: 'kind' }, ['', ...eventKinds].map(value => h('option', { value, selected: value === (query.get('kind') ?? '') }, value || 'any')))),
      when('since', 'From'), when('until', 'Before'), h('button', { type: 'submit' }, 'Filter')),
    events.length > 0 && eventsTable(events),
    more && h('p.do', h('a.button', { href: eventsPath(older) }, 'Older events')),
    h('p.note', 'You see the events and changes of the resources that you may describe. Old events are dropped; the nodes’ logs have all.'),
  ];
}

document.addEventListener('submit', e => {
  if (e.target.id !== 'events-filter') return;
  e.preventDefault();
  const given = [...new FormData(e.target)].filter(([, value]) => value).map(([name, value]) => [name, name === 'since' || name === 'until' ? new Date(value).toISOString() : value.trim()]);
  go(given.length ? eventsPath(given) : '/events');
});
