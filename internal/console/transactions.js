// The page of transactional ids, each with its last transaction.
'use strict';

window.transactionsView = () => ({ title: 'Transactions', path: '/transactions', draw: transactions, cli: 'ottla txn list' });

function transactions({ answer: said, transactions: every, truncated }) {
  const wanted = word('transactions').trim();
  const list = every.filter(t => [t.id, ...t.partitions.map(p => p.topic)].some(name => name.toLowerCase().includes(wanted)));
  const states = { Ongoing: 'open', PrepareCommit: 'committing', PrepareAbort: 'aborting', CompleteCommit: 'committed', CompleteAbort: 'aborted', Empty: 'none yet' };
  const written = t => [...Map.groupBy(t.partitions, p => p.topic)].map(([name, some]) => h('li', topicLink(name), ' ', h('span.quiet', some.length > 5 ? plural(some.length, 'partition') : some.map(p => p.partition).join(', '))));
  return [
    title('Transactions'), answer(said),
    h('div.bar', field('transactions', 'Filter transactions', 'Filter by id or topic'), h('span.quiet', counted(list, 'transactional id'))),
    list.length > 0 && table('transactions', 'Transactional ids, the oldest open transaction first', [
      ['Transactional id', t => [h('strong', t.id), t.state === 'Ongoing' && may('WRITE', t) && changing('abort', 'Abort', { name: t.id, label: `Abort ${t.id}` }), h('p.doc', `producer ${t.producer_id}, epoch ${t.producer_epoch}`)]],
      ['State', t => h(t.started ? 'span' : 'span.quiet', { title: t.state }, states[t.state] || t.state)],
      ['Open for', t => t.started ? time(Math.max(0, now() - unix(t.started))) : '–', { num: true }], ['Timeout', t => time(t.timeout_ms / 1000), { num: true }],
      ['Coordinator', t => `Broker ${t.coordinator}`, { less: true }], ['Partitions', t => t.partitions.length ? h('ul.readers', written(t)) : '–', { wide: true }],
    ], list, { key: t => t.id, limit: maxRows, className: 'list.stack.access' }),
    !list.length && h('p.empty', every.length ? 'No transactional id matches.' : 'There is no transactional id to show.'),
    truncated && h('p.note', 'All open transactions are listed, but only some of the idle ids. To list all: ', command('ottla txn list')),
    h('p.note', 'Consumers with read_committed cannot read past an open transaction. Its coordinator aborts it after the timeout. A hanging transaction has no coordinator, so it is not listed here: ', command('ottla txn hanging')),
  ];
}
