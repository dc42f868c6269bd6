// Changes. Each opens a form in a dialog, and says what it would do before it does it. The node makes that plan
// and writes the sentences. The confirmation names the plan, and what is typed after asking for it makes it void.
'use strict';

// changing returns a button that opens a form, change opens it.
const { changing, change } = (() => {
  const labelled = (label, field) => h('label', h('span', label), field);
  const line = (name, label, more) => labelled(label, h('input', { name, type: 'text', autocomplete: 'off', spellcheck: 'false', ...more }));
  const whole = (name, label, more) => line(name, label, { inputmode: 'numeric', pattern: '[0-9]*', title: 'a whole number', ...more });
  const area = (name, label, more) => labelled(label, h('textarea', { name, rows: 3, spellcheck: 'false', ...more }));
  const numbers = (name, label, more) => line(name, label, { required: true, pattern: ' *[0-9]+([, ]+[0-9]+)* *', title: 'whole numbers, separated by commas', ...more });
  const onlyFor = (goal, field, shown) => { field.dataset.for = goal; field.hidden = !shown; return field; }; // goal is a value of the form's first list
  const digits = text => text ? Number(text) : undefined; // what is undefined is not sent
  const pairs = text => text.split('\n').filter(l => l.trim()).map(l => { const [key, ...value] = l.split('='); return [key.trim(), value.join('=').trim()]; });
  const newPassword = () => Array.from(crypto.getRandomValues(new Uint8Array(26)), b => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'[b % 32]).join('');
  function header(text) { // its value stays as it was typed
    const at = text.indexOf('=');
    if (at < 0) throw new Error(`The header “${text}” has no value. Write it as name=value.`);
    return { name: text.slice(0, at).trim(), value: text.slice(at + 1) };
  }
  function schemaChoice(text, form, message) {
    const [, subject, version] = text.trim().match(/^(.*?)(?:@(\d+))?$/s);
    return text.trim() ? { subject, version: digits(version), form, message } : undefined;
  }

  // A form has a title, the path that is asked, its fields, the JSON that these become, and the words on the
  // button that does it. Without fields the preview comes at once. What is deleted has its name typed.
  const forms = {
    createTopic: () => ({
      title: 'Create a topic', path: '/topics', act: 'Create it', then: body => go(topicPath(body.name)),
      fields: [line('name', 'Name', { required: true }), whole('partitions', 'Partitions', { placeholder: 'broker default' }),
        whole('replicas', 'Replication factor', { placeholder: 'broker default' }), area('configs', 'Settings, one on each line', { placeholder: 'retention.ms=7d' })],
      body: f => ({ name: f.name, partitions: digits(f.partitions), replicas: digits(f.replicas), configs: Object.fromEntries(pairs(f.configs)) }),
    }),
    addPartitions: ({ name }) => ({
      title: `Add partitions to ${name}`, path: `${topicPath(name)}/partitions`, act: 'Add them',
      fields: [whole('partitions', 'New partition count', { required: true, value: get(topicPath(name)).partitions.length + 1 })], body: f => ({ partitions: digits(f.partitions) }),
    }),
    deleteTopic: ({ name }) => ({ title: `Delete ${name}`, path: `${topicPath(name)}/delete`, act: 'Delete it', typed: name, then: () => go('/topics') }),
    alter: ({ name, setting }) => { // a setting of a topic or, without a name, of brokers
      const list = get(name ? topicPath(name) : '/configs').settings, is = list.find(c => c.key === setting), own = is?.source === 'broker' && String(get('/cluster')?.node_id);
      return {
        title: name ? `Alter a setting of ${name}` : 'Alter a setting', path: name ? `${topicPath(name)}/configs` : '/configs', act: 'Alter it',
        fields: [line('key', 'Setting', { required: true, value: setting, list: 'keys' }), h('datalist', { id: 'keys' }, list.filter(c => !c.read_only).map(c => h('option', { value: c.key }))),
          line('value', 'Value', { value: is?.value, placeholder: 'empty for the default' }),
          name ? null : choice('broker', 'Applies to', [['', 'all brokers'], ...(get('/brokers')?.brokers || []).map(b => [String(b.id), `broker ${b.id}`])], own || '')],
        body: f => ({ broker: digits(f.broker), configs: { [f.key.trim()]: f.value.trim() || null } }),
      };
    },
    produce: ({ name }) => {
      const subjects = get(`${topicPath(name)}/schemas`) || [], ofValues = subjects.find(x => x.subject.endsWith('-value')), value = area('value', 'Value');
      value.querySelector('textarea').textContent = ofValues && get(`${topicPath(name)}/sample`)?.value || '';
      const unsure = facts.get(`${topicPath(name)}/schemas`)?.error;
      const schemaField = part => line(`${part}_schema`, `Schema that encodes the ${part} from JSON`,
        { placeholder: 'none, or subject, or subject@version', value: subjects.find(x => x.subject.endsWith(`-${part}`))?.subject });
      return {
        title: `Write a record to ${name}`, path: `${topicPath(name)}/records`, act: 'Write it',
        fields: [unsure && labelled(`The topic’s schemas are unknown: ${unsure}. Write the record although its consumers may not be able to read it`, h('input', { type: 'checkbox', required: true })),
          line('key', 'Key', { placeholder: 'none' }), choice('kind', 'Kind', [['value', 'with a value'], ['tombstone', 'tombstone: deletes the key']], 'value'),
          onlyFor('value', value, true), area('headers', 'Headers, one on each line', { rows: 2, placeholder: 'name=value' }), whole('partition', 'Partition', { placeholder: 'chosen by the key' }),
          h('details', { open: subjects.length > 0 }, h('summary', 'Schemas'), schemaField('key'), onlyFor('value', schemaField('value'), true),
            (!ofValues || ofValues.type === 'PROTOBUF') && onlyFor('value', line('message', 'Protobuf message of the value', { placeholder: 'the first' }), true),
            choice('json', 'Form of the JSON', [['', 'either, unless that is ambiguous'], ['plain', 'plain, as records are shown'], ['standard', 'standard, as Avro and Protobuf specify it']], ''))],
        body: f => ({ key: f.key || null, value: f.kind === 'tombstone' ? null : f.value, headers: f.headers.split('\n').filter(l => l.trim()).map(header), partition: digits(f.partition),
          key_schema: schemaChoice(f.key_schema, f.json), value_schema: schemaChoice(f.value_schema, f.json, f.message?.trim()) }),
      };
    },
    reassign: ({ name }) => ({
      title: `Reassign partitions of ${name}`, path: `${topicPath(name)}/reassignments`, act: 'Move them',
      fields: [numbers('partitions', 'Partitions', { placeholder: 'such as 0, 3' }),
        numbers('brokers', 'Brokers, the preferred leader first', { placeholder: `of ${(get('/brokers')?.brokers || []).map(b => b.id).join(', ')}` })],
      body: f => ({ partitions: f.partitions.match(/\d+/g).map(Number), brokers: f.brokers.match(/\d+/g).map(Number) }),
    }),
    cancelMove: ({ name, setting }) => ({
      title: `Cancel a reassignment of ${name}`, path: `${topicPath(name)}/reassignments`, act: 'Cancel it', body: () => ({ partitions: [Number(setting)], cancel: true }),
    }),
    abort: ({ name }) => ({ title: `Abort the transaction of ${name}`, path: `/transactions/${segment(name)}/abort`, act: 'Abort it', typed: name }),
    seek: ({ name }) => ({
      title: `Reset offsets of ${name}`, path: `${groupPath(name)}/seek`, act: 'Reset them',
      fields: [choice('to', 'To', [['earliest', 'earliest'], ['latest', 'latest'], ['time', 'a time'], ['offset', 'an offset']], 'earliest'),
        onlyFor('time', line('time', 'Local time', { type: 'datetime-local', step: 1 })), onlyFor('offset', whole('offset', 'Offset')),
        choice('topic', 'Topic', [['', 'all topics that it reads'], ...[...new Set(get(groupPath(name)).partitions.map(p => p.topic))].map(t => [t, t])], ''), whole('partition', 'Partition', { placeholder: 'all' })],
      body: f => ({ to: f.to, offset: f.to === 'offset' ? digits(f.offset) : undefined, time: f.to === 'time' && f.time ? new Date(f.time).toISOString() : undefined,
        topic: f.topic, partition: digits(f.partition) }),
    }),
    replay: ({ name }) => ({ title: `Replay dead letters of ${name}`, path: `${groupPath(name)}/replay`, act: 'Replay them' }),
    deleteGroup: ({ name }) => ({ title: `Delete ${name}`, path: `${groupPath(name)}/delete`, act: 'Delete it', typed: name, then: () => go('/groups') }),
    createUser: () => {
      const password = newPassword();
      return { title: 'Create a user', path: '/users', act: 'Create it', password, fields: [line('name', 'Name', { required: true })], body: f => ({ name: f.name.trim(), password }) };
    },
    changePassword: ({ name }) => {
      const password = newPassword();
      return { title: `Change the password of ${name}`, path: `/users/${segment(name)}/password`, act: 'Change it', password, body: () => ({ password }) };
    },
    deleteUser: ({ name }) => ({ title: `Delete ${name}`, path: `/users/${segment(name)}/delete`, act: 'Delete it', typed: name }),
    allow: () => ({
      title: 'Add an ACL', path: '/acls', act: 'Add it',
      fields: [line('principal', 'User', { required: true, placeholder: '* for all users' }), choice('permission', 'Permission', [['ALLOW', 'allow'], ['DENY', 'deny, which overrides allow']], 'ALLOW'),
        choice('operation', 'Operation', get('/access').operations.map(o => [o.name, o.words]), 'READ'),
        choice('resource_type', 'Resource type', [['TOPIC', 'topic'], ['GROUP', 'group'], ['TRANSACTIONAL_ID', 'transactional id'], ['CLUSTER', 'cluster']], 'TOPIC'),
        line('resource', 'Resource name', { placeholder: '* for all' }), choice('pattern_type', 'Pattern type', [['LITERAL', 'literal'], ['PREFIXED', 'prefixed']], 'LITERAL')],
      body: f => ({ acls: [{ ...f, principal: f.principal.trim(), resource: f.resource.trim(), host: '*', ...f.resource_type === 'CLUSTER' && { resource: 'kafka-cluster', pattern_type: 'LITERAL' } }] }),
    }),
    takeBack: ({ name, setting }) => {
      const acls = JSON.parse(setting), words = op => get('/access').operations.find(o => o.name === op)?.words || op;
      return { title: `Delete ${acls[0].permission === 'DENY' ? 'deny' : 'allow'} ACLs of ${name}`, path: '/acls/delete', act: 'Delete it',
        fields: acls.length > 1 && [choice('operation', 'Operation', [['', 'all of them'], ...acls.map(l => [l.operation, words(l.operation)])], '')],
        body: f => ({ acls: acls.filter(l => !f.operation || l.operation === f.operation) }) };
    },
    limit: ({ name }) => ({
      title: 'Set a quota', path: '/quotas', act: 'Set it',
      fields: [line('user', 'User', { required: true, value: name, placeholder: '* for the default of all users' }),
        choice('key', 'Quota', [['producer_byte_rate', 'bytes written a second'], ['consumer_byte_rate', 'bytes read a second'], ['request_percentage', '% of a thread’s time'], ['controller_mutation_rate', 'partitions created and deleted a second']], 'producer_byte_rate'),
        line('value', 'Limit', { placeholder: 'such as 10MiB; empty for no limit' })],
      body: f => ({ user: f.user.trim(), key: f.key, value: f.value.trim() }),
    }),
    pause: () => ({ title: 'Pause balancing', path: '/balance', act: 'Pause it', body: () => ({ paused: true }) }),
    resume: () => ({ title: 'Resume balancing', path: '/balance', act: 'Resume it', body: () => ({ paused: false }) }),
    pauseMirror: ({ name }) => ({ title: `Pause ${name}`, path: `${mirrorPath(name)}/pause`, act: 'Pause it', body: () => ({ paused: true }) }),
    resumeMirror: ({ name }) => ({ title: `Resume ${name}`, path: `${mirrorPath(name)}/pause`, act: 'Resume it', body: () => ({ paused: false }) }),
  };

  let form = null; // what the dialog is about
  let asking = null; // aborts the request for a preview that is under way
  const part = name => $('change').querySelector(`[data-part=${name}]`);
  const close = () => h('button', { type: 'button', 'data-do': 'closeChange' }, 'Close');

  async function askSchemas(topic) {
    await ask(`${topic}/schemas`);
    if (get(`${topic}/schemas`)?.some(x => x.subject.endsWith('-value'))) await ask(`${topic}/sample`);
  }
  async function open(el) {
    const dialog = $('change'), { change: kind, ...about } = el.dataset;
    await Promise.all([ask('/changes'), kind === 'produce' && askSchemas(topicPath(about.name)), (kind === 'reassign' || kind === 'alter' && !about.name) && ask('/brokers')]);
    form = forms[kind](about);
    const refusal = facts.get('/changes')?.error;
    dialog.replaceChildren(h('div', h('h2', { id: 'change-title' }, form.title),
      refusal ? [problem(refusal), h('p.do', close())] : [
        form.fields && h('form', { 'data-part': 'fields' }, form.fields, h('p.do', h('button.button', 'Preview'), close())),
        h('div', { 'data-part': 'outcome' })]));
    dialog.showModal();
    if (!form.fields && !refusal) preview();
  }
  const values = name => Object.fromEntries(new FormData(part(name)));
  // tell replaces the outcome. It is scrolled to, since a long form may fill the dialog.
  function tell(...parts) {
    part('outcome').replaceChildren(...h('div', parts).childNodes);
    part('outcome').scrollIntoView({ block: 'nearest' });
  }
  const problem = text => h('p.answer.critical', { role: 'alert' }, icon('critical'), h('span', text));
  const waiting = text => h('p.note', { role: 'status' }, text);
  const fail = text => tell(problem(text), !form.fields && h('p.do', h('button.button', { type: 'button', 'data-again': true }, 'Try again'), close()));
  function forgetPlan() {
    asking?.abort();
    if (form) form.planned = null;
  }

  // preview asks for the plan of what the form has now. why says what was wrong with the last one.
  async function preview(why) {
    forgetPlan();
    let body;
    try { body = form.body?.(form.fields ? values('fields') : {}) ?? {}; } catch (refusal) { return fail(refusal.message); }
    tell(waiting('Checking…'), !form.fields && h('p.do', close()));
    const { signal } = asking = new AbortController(), plan = await post(`${form.path}?dry_run`, body, signal);
    if (signal.aborted) return;
    if (!plan || plan.error) return fail(plan?.error ?? 'This node has not responded. Nothing was changed.');
    form.planned = { body, plan };
    show(plan, why);
  }
  // confirm has the plan applied that is shown. Meanwhile the dialog takes no input but Escape.
  async function confirm() {
    const mine = form, { body, plan } = form.planned, step = part('confirm'), typed = form.typed && values('confirm'), focused = document.activeElement;
    const lock = on => { for (const f of $('change').querySelectorAll('form')) f.inert = on; };
    const tellBelow = note => { part('progress').replaceChildren(note); note.scrollIntoView({ block: 'nearest' }); };
    if (step.inert) return;
    lock(true);
    tellBelow(waiting('Applying…'));
    const made = await post(`${form.path}?plan=${plan.plan}`, typed || { ...body, offsets: plan.offsets })
      ?? { error: 'This node has not responded. The change may or may not have been applied.' };
    const isOpen = mine === form;
    if (isOpen) lock(false);
    if (made.error && !isOpen) return say(made.error);
    if (made.stale) return preview(made.error);
    if (made.error && typed && typed.name !== mine.typed) { focused.focus(); return tellBelow(problem(made.error)); }
    if (made.error) { forgetPlan(); return fail(made.error); }
    for (const path of [...facts.keys()]) if (path !== '/cluster' && path !== '/visitor') facts.delete(path); // they are of before
    if (mine.password) { showPassword(made.answer, mine.password); refresh(); return; }
    if (isOpen) $('change').close();
    say(made.answer.text);
    mine.then && isOpen ? mine.then(body) : refresh();
  }
  // post returns nothing if the node has not responded in time.
  async function post(path, value, cancel) {
    const signal = AbortSignal.any([AbortSignal.timeout(requestTimeout), cancel].filter(Boolean));
    try {
      const response = await fetch('/api/v1' + path, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(value), signal });
      const made = await response.json();
      return response.ok || made.error ? { ...made, stale: response.status === 412 } : null;
    } catch { return null; }
  }
  function show(plan, why) {
    const said = plan.answer.severity ? answer(plan.answer) : h('p.answer', plan.answer.text);
    said.tabIndex = -1;
    tell(why && problem(`${why[0].toUpperCase()}${why.slice(1)}. This is the new plan.`), said, plan.losses.map(text => h('p', h('strong', text))), plan.notes.map(n => h('p.note', n)),
      h('form', { 'data-part': 'confirm' }, form.typed && line('name', `To ${form.act.toLowerCase()}, type ${form.typed}`, { required: true }), h('p.do', h('button.button', form.act), !form.fields && close())),
      h('div', { 'data-part': 'progress' }), h('p.note', 'The same in a terminal ', command(plan.command)), form.path.endsWith('/seek') && moves(plan.result));
    said.focus();
  }
  // showPassword shows a password that only this page knows, until the dialog is closed.
  function showPassword(said, password) {
    const text = h('p.answer', { tabindex: -1 }, `${said.text} The password is`);
    forgetPlan();
    form = null;
    $('change').replaceChildren(h('div', h('h2', { id: 'change-title' }, 'New password'), text, h('p', command(password)), h('p.note', 'Copy it now: it cannot be retrieved later.'), h('p.do', close())));
    if (!$('change').open) $('change').showModal();
    text.focus();
  }
  const moves = list => table('seek', 'New offsets of the group', [
    ['Partition', s => `${s.topic}-${s.partition}`], ['From', s => orDash(s.before), { num: true }], ['To', s => count(s.after), { num: true }],
    ['Offsets', s => { const n = s.after - Math.max(s.before, s.start_offset); return s.before < 0 || !n ? '–' : n > 0 ? `${count(n)} forward` : `${count(-n)} back`; }, { num: true }],
  ], list, { key: s => `${s.topic}-${s.partition}` });

  document.addEventListener('close', ({ target }) => { if (target.id === 'change' && !target.open) { target.replaceChildren(); forgetPlan(); form = null; } }, true); // a password may be there
  document.addEventListener('submit', e => {
    const step = e.target.dataset.part;
    if (step) { e.preventDefault(); step === 'fields' ? preview() : confirm(); }
  });
  document.addEventListener('click', e => { if (e.target.dataset?.again != null) preview(); });
  document.addEventListener('input', e => {
    if (e.target.form?.dataset.part !== 'fields') return;
    forgetPlan();
    part('outcome').replaceChildren();
    if (e.target === part('fields').querySelector('select')) for (const field of part('fields').querySelectorAll('[data-for]')) field.hidden = field.dataset.for !== e.target.value;
  });
  return { change: open, changing: (kind, text, about = {}) => h('button', { type: 'button', 'data-do': 'change', 'data-change': kind, 'data-name': about.name, 'data-setting': about.setting, 'aria-label': about.label }, text) };
})();
