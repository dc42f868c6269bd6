// The page that says who loads the cluster: traffic by user, client id and rack, and stored bytes by prefix.
'use strict';

window.usageView = () => ui.usageSpan === 'now' ? { title: 'Usage', path: '/usage', draw: usagePage, cli: 'ottla cluster usage' }
  : { title: 'Usage', path: `/usage?span=${ui.usageSpan}`, draw: usagePage, cli: `ottla cluster usage --last ${ui.usageSpan}` };

function usagePage({ answer: said, users, clients, prefixes, consumers, followers, only_user: own, seconds: period }) {
  const wanted = word('usage').trim(), limit = 25;
  const text = (heading, key) => [heading, r => h('bdi', { style: { 'overflow-wrap': 'anywhere' } }, r[key] || '–'), { sort: r => r[key] }];
  const figure = (heading, key, show, less) => [heading, r => r[key] ? show(r[key]) : h('span.quiet', '–'), { num: true, less, sort: r => r[key] }];
  const volume = period ? n => bytes(n * period) : speed;
  const rates = [
    figure('Written', 'produced', volume), figure('Read', 'fetched', volume), figure('Read across racks', 'fetched_other_rack', volume, true),
    figure('Requests', 'requests', n => period ? count(n * period) : `${n < 10 ? n.toFixed(1) : count(n)}/s`), figure('Throttled', 'throttled', n => period ? time(n * period) : `${ms(1000 * n)}/s`),
  ];
  const section = (id, heading, columns, every, names) => {
    const rows = every.filter(r => names(r).some(name => name.toLowerCase().includes(wanted)));
    return h('section', h('h2', heading),
      rows.length ? table(id, heading, columns, rows, { key: r => JSON.stringify(names(r)), limit, className: 'list.stack' }) : h('p.empty', every.length ? 'Nothing matches.' : 'There are none.'),
      rows.length > limit && h('p.note', `The first ${limit} of ${count(rows.length)} are shown. Sort or filter to see others.`));
  };
  return [
    title('Usage'), answer(said),
    h('div.bar', field('usage', 'Filter users, clients and prefixes', 'Filter by name'), h('span.quiet', period ? `Totals of the last ${time(period)}; sizes are those of now` : 'Rates of the last 30 to 60 seconds'),
      spanButtons(['now', 'day', 'week'], ui.usageSpan, 'usageSpan')),
    section('usageUsers', 'Users', [text('User', 'user'), ...rates], users, r => [r.user]),
    !period && section('usageClients', 'Clients', [text('Client id', 'client_id'), text('User', 'user'), ...rates], clients, r => [r.user, r.client_id]),
    section('usagePrefixes', 'Topics, by prefix', [
      text('Prefix', 'prefix'), figure('Topics', 'topics', count), figure('Partitions', 'partitions', count),
      figure('On disk', 'bytes', bytes), figure('In tiered storage', 'remote_bytes', bytes), ...rates.slice(0, 2),
    ], prefixes, r => [r.prefix]),
    !own && h('section', h('h2', 'Read, by rack'), table('usageRacks', 'Read, by rack', [
      text('Readers', 'name'), figure('Same rack', 'same_rack', volume), figure('Other rack', 'other_rack', volume), figure('Rack unknown', 'unknown_rack', volume),
    ], [{ name: 'Consumers', ...consumers }, { name: 'Followers', ...followers }], { className: 'list.stack' })),
    own ? h('p.note', 'This is your own load. ', link('/policies', 'Policies'), ' has your quotas.')
      : h('p.note', 'To limit a user, set a quota under ', link('/access', 'Access'), '. A consumer’s rack is its client.rack.'),
  ];
}
