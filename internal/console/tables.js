// The page of the Iceberg tables. console.js loads this script when it is opened.
'use strict';

function tablesView() {
  return { title: 'Tables', path: '/tables', cli: 'ottla table list', draw: tableList };
}

function tableList({ answer: said, tables: list }) {
  const stopped = list.filter(t => t.state !== 'running' && t.cause !== 'user' && !t.topic_deleted), unknown = () => h('span.quiet', '–');
  const problem = t => h('li', h('span.severity.warning', icon('warning'), 'Warning'),
    h('div', h('strong', `${t.name} is ${t.state}`), h('p', t.message || t.cause), t.advice && h('p', prose(t.advice))));
  const catalogs = [...new Set(list.map(t => t.catalog || `${location.origin}/iceberg`))];
  return [
    title('Tables'), answer(said),
    h('div', stopped.length > 0 && h('ul.problems.mirror', stopped.map(problem))),
    list.length ? section('All tables', null, table('tables', 'Tables', [
      ['Table', t => [`${t.namespace}.${t.name}`, h('p.doc', 'of ', t.topic_deleted ? `the deleted topic ${t.topic}` : link(topicPath(t.topic), t.topic))]],
      ['State', t => ({ running: 'Running', waiting: 'Waiting', paused: 'Paused' })[t.state]], ['Mode', t => t.mode, { less: true }],
      ['Behind', t => t.lag_seconds < 0 ? unknown() : time(t.lag_seconds), { num: true }], ['Lag', t => orDash(t.lag), { num: true }],
      ['Rows', t => orDash(t.rows), { num: true, less: true }], ['Files', t => orDash(t.files), { num: true, less: true }],
    ], list, { key: t => t.name, className: 'list.stack.subjects' }))
      : h('p.empty', 'A table keeps a topic in Apache Iceberg, for query engines: ', command('ottla table create --help')),
    list.length > 0 && h('p.note', 'Behind is the time since a table last had all records of its topic. Query engines connect to the REST catalog at ', h('code', catalogs.join(', ')), '.'),
  ];
}
