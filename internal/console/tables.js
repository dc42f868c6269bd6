// The pages of the Iceberg tables: all of them, and one with its columns.
// console.js loads this script when one of them is opened.
'use strict';

const tablePath = name => `/tables/${encodeURIComponent(name)}`;
const tableState = t => ({ running: 'Running', waiting: 'Waiting', paused: 'Paused' })[t.state];
const tableTopic = t => t.topic_deleted ? `the deleted topic ${t.topic}` : link(topicPath(t.topic), t.topic);
const tableProblem = (what, ...texts) => h('li', h('span.severity.warning', icon('warning'), 'Warning'), h('div', h('strong', what), texts.map(text => text && h('p', text))));
const tableCondition = t => t.state !== 'running' ? t.state : t.rebuilding ? 'being rebuilt' : 'inexact';
const tableStop = t => tableProblem(`${t.name} is ${tableCondition(t)}`, t.message || t.cause, t.advice && prose(t.advice));
const isStopped = t => (t.state !== 'running' || t.rebuilding || t.inexact) && t.cause !== 'user' && !t.topic_deleted;

function tablesView(name) {
  if (name) return { title: name, path: tablePath(name), cli: commandLine('ottla table describe', '', name), draw: tableDetail };
  return { title: 'Tables', path: '/tables', cli: 'ottla table list', draw: tableList };
}

function tableList({ answer: said, tables: list }) {
  const stopped = list.filter(isStopped), unknown = () => h('span.quiet', '–');
  const catalogs = [...new Set(list.map(t => t.catalog || `${location.origin}/iceberg`))];
  return [
    title('Tables'), answer(said),
    h('div', stopped.length > 0 && h('ul.problems.mirror', stopped.map(tableStop))),
    list.length ? section('All tables', null, table('tables', 'Tables', [
      ['Table', t => [link(tablePath(t.name), `${t.namespace}.${t.name}`), h('p.doc', 'of ', tableTopic(t))]],
      ['State', tableState], ['Mode', t => t.mode, { less: true }],
      ['Behind', t => t.lag_seconds < 0 ? unknown() : time(t.lag_seconds), { num: true }], ['Lag', t => orDash(t.lag), { num: true }],
      ['Rows', t => orDash(t.rows), { num: true, less: true }], ['Files', t => orDash(t.files), { num: true, less: true }],
      ['Stored', t => t.stored_bytes < 0 ? unknown() : bytes(t.stored_bytes), { num: true, less: true }],
    ], list, { key: t => t.name, className: 'list.stack.subjects' }))
      : h('p.empty', 'A table keeps a topic in Apache Iceberg, for query engines: ', command('ottla table create --help')),
    list.length > 0 && h('p.note', 'Behind is the time since a table last had all records of its topic. Query engines connect to the REST catalog at ', h('code', catalogs.join(', ')), '.'),
  ];
}

function tableDetail(t) {
  const fact = (name, value) => value && [h('dt', name), h('dd', value)], seconds = ms => ms > 0 && time(ms / 1000);
  const problems = [isStopped(t) && tableStop(t), t.lag_cause && tableProblem(`${t.name} is behind its topic`, t.lag_cause),
    t.upkeep_problem && tableProblem('Its upkeep cannot run', t.upkeep_problem),
    t.connector_warnings && tableProblem('The connector lacks a setting', ...t.connector_warnings)].filter(Boolean);
  return [
    h('p.path', link('/tables', 'Tables')), title(`${t.namespace}.${t.name}`), answer(t.answer),
    h('div', problems.length > 0 && h('ul.problems.mirror', problems)),
    section('Table', null, h('dl.next.mirror',
      fact('Topic', tableTopic(t)), fact('State', tableState(t)), fact('Mode', `${t.mode}, within ${seconds(t.interval_ms)}`),
      fact('Values', t.values), fact('Subject', t.subject), fact('Source table', t.source_table),
      fact('Size', t.rows >= 0 && `${plural(t.rows, 'row')} in ${plural(t.files, 'file')}, ${bytes(t.bytes)}`),
      fact('Stored', t.stored_bytes >= 0 && `${bytes(t.stored_bytes)}, with old snapshots and metadata`),
      fact('Undecoded', t.undecoded_rows > 0 && [plural(t.undecoded_rows, 'row'), '; see ', h('code', '_raw'), ' and ', h('code', '_error')]),
      fact('Extra values', t.extra_rows > 0 && [plural(t.extra_rows, 'row'), '; see ', h('code', '_extra')]),
      fact('Retention', seconds(t.retention_ms)), fact('History', seconds(t.history_ms)),
      fact('Lag', t.lag >= 0 && `${plural(t.lag, 'record')}, ${time(t.lag_seconds)}`), fact('Last commit', t.last_commit && moment(t.last_commit)),
      fact('Catalog', h('code', t.catalog || `${location.origin}/iceberg`)), fact('Location', h('code', t.location)))),
    section('Columns', null, t.columns ? table('columns', 'Columns', [['Column', c => c.name], ['Type', c => h('code', c.type)]], t.columns, { key: c => c.name, className: 'list.stack.subjects' })
      : h('p.empty', 'The columns show once the table is written, to users who may read its topic.')),
  ];
}
