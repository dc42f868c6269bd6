// The page of the rules that concern the visitor: topic policies with the topics that violate them, and quotas.
'use strict';

window.policiesView = () => ({ title: 'Policies', path: '/policies', draw: policiesPage, cli: 'ottla policy list' });

function policiesPage({ answer: said, all, policies, quotas }) {
  const violations = policies.flatMap(p => p.violations || []);
  const whose = q => [['user', q.user], ['client id', q.client_id], ['address', q.ip]].filter(([, name]) => name)
    .map(([kind, name]) => name === '*' ? `each ${kind}` : `${kind} ${name}`).join(', ');
  return [
    title('Policies'), answer(said),
    section('Rules for topics', 'for each property, the longest prefix governs', policies.length ? table('policies', 'Rules for topics', [
      ['Prefix', p => p.prefix ? h('code', p.prefix) : 'all topics'], ['Property', p => h('code', p.property), { wide: true }], ['Allowed', p => h('code', p.text)],
      ['Violations', p => p.violations ? count(p.violations.length) : h('span.quiet', 'none'), { num: true }],
    ], policies, { key: p => `${p.prefix} ${p.property}`, limit: maxRows, className: 'list.stack' })
      : h('p.empty', may('ALTER_CONFIGS') ? ['Set one: ', command('ottla policy set retention.ms=..30d')] : 'There are none.')),
    violations.length > 0 && section('Violations', [counted(violations, 'violation'), '. These topics keep working.'], table('violations', 'Topics that violate a rule', [
      ['Topic', v => v.topic.endsWith('*') ? v.topic : topicLink(v.topic)], ['Why', v => v.reason, { wide: true }],
    ], violations, { limit: maxRows, className: 'list.stack' })),
    section(all ? 'Quotas' : 'Your quotas', 'on each broker', quotas.length ? table('quotas', 'Quotas', [
      ['For', whose], ['Quota', q => h('code', q.key), { wide: true }], ['Limit', q => tight(q.text), { num: true }],
    ], quotas, { limit: maxRows, className: 'list.stack' }) : h('p.empty', 'There are none.')),
    h('p.note', link('/usage', 'Usage'), ' shows the load, and whether it is throttled.'),
  ];
}
