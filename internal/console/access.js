// The page of who may do what. The brokers put it into words. The filter for resources keeps what applies to
// them, also ACLs that name all, or how names begin.
'use strict';

const accessView = () => ({ title: 'Access', path: '/access', draw: access, cli: get('/access')?.open ? 'ottla user list' : 'ottla acl list' });

function access({ answer: said, open, users, other_quotas: others, configs_denied: noQuotas }) {
  const who = word('who').trim(), what = word('what').trim();
  const applies = ({ acls: [l] }) => {
    const name = l.resource.toLowerCase();
    return name === '*' || name.includes(what) || l.pattern_type === 'PREFIXED' && what.startsWith(name);
  };
  const list = users.map(u => ({ ...u, rules: u.rules.filter(applies) }))
    .filter(u => (u.name.toLowerCase().includes(who) || u.principal === 'User:*' && u.rules.length) && (!what || u.super || u.rules.length));
  return [
    title('Access'), answer(said),
    open && h('p.lead', 'To secure a new cluster, ', command('ottla secure init'), ' creates its certificates, its first user and its settings. For one that has clients, docs/howto/secure-running.md says how, step by step.'),
    h('div.bar', field('who', 'Filter users', 'Filter by user'), !open && field('what', 'Filter resources', 'Filter by topic, group, …'), h('span.quiet', counted(list, 'user')),
      may('ALTER') && [!open && changing('allow', 'Add an ACL'), changing('createUser', 'Create a user')], may('ALTER_CONFIGS') && changing('limit', 'Set a quota')),
    list.length > 0 && table('access', 'Users, their ACLs and their quotas', [
      ['User', u => [h('strong', u.name), u.mechanisms.length > 0 && may('ALTER') && [changing('changePassword', 'Password', { name: userOf(u), label: `Change the password of ${userOf(u)}` }),
        changing('deleteUser', 'Delete', { name: userOf(u), label: `Delete ${userOf(u)}` })],
        h('p.doc', u.mechanisms.length ? u.principal === 'User:*' ? 'a user named * has a password' : 'has a password' : u.principal === 'User:*' ? '' : 'has no password in the cluster')]],
      !open && ['ACLs', u => [u.super && `may do everything, by super.users${u.rules.length ? '; these have no effect:' : ''}`, u.rules.length ? h('ul.rules', u.rules.map(r => h('li', r.text,
        may('ALTER') && changing('takeBack', 'Delete', { name: u.name, setting: JSON.stringify(r.acls), label: `Delete ACL: ${u.name} ${r.text}` })))) : !u.super && h('span.quiet', 'none')], { wide: true }],
      !noQuotas && ['Quotas', u => u.quotas.length + u.default_quotas.length ? h('ul', u.quotas.map(q => h('li', limited(q))), u.default_quotas.map(q => h('li', limited(q), h('span.quiet', ', by default'))))
        : h('span.quiet', others.length ? 'none as a user' : 'no limit'), { wide: true }],
    ].filter(Boolean), list, { key: u => u.principal, limit: maxRows, className: 'list.stack.access' }),
    !list.length && h('p.empty', users.length ? 'No user matches.' : 'There are no users yet.'),
    others.length > 0 && section('Quotas of client ids and addresses', 'one of a user replaces that of a client id', table('otherQuotas', 'Quotas of client ids and addresses', [
      ['For', q => q.ip ? q.ip === '*' ? 'each address' : `address ${q.ip}` : q.client_id === '*' ? 'each client id' : ['client id ', h('bdi', q.client_id)]],
      ['Quota', q => limited({ key: q.key, value: q.value }), { wide: true }],
    ], others, { key: q => JSON.stringify([q.client_id, q.ip, q.key]), limit: maxRows, className: 'list.stack' })),
    !open && h('p.note', '* matches all names. A deny ACL overrides any allow ACL. Each broker logs denied requests under kafka.authorizer.logger.'),
  ];
}
const userOf = u => u.principal.replace(/^User:/, '');
function limited(q) {
  const n = { producer_byte_rate: () => `writes ${speed(q.value)}`, consumer_byte_rate: () => `reads ${speed(q.value)}`, request_percentage: () => `${q.value} % of a thread’s time`,
    controller_mutation_rate: () => `${q.value} partition mutations a second`, connection_creation_rate: () => `${q.value} new connections a second` }[q.key];
  return [n ? n() : `${q.key} ${q.value}`, q.client_id && (q.client_id === '*' ? ' for each client id' : ` as ${q.client_id}`)];
}
