// Shows what the agent says. All text goes into text nodes, so nothing from a member can become markup.
'use strict';

const state = {
  now: null, newsAt: 0, story: null, storyAt: 0, isLoading: false, forecast: null, forecastAt: 0,
  // What the viewer has done.
  chosen: null, open: new Set(), moment: null, copied: null,
};
const byId = id => document.getElementById(id);

// ------------------------------------------------------------------------------------------------------------ tools

/** An element. `kind` is its tag and classes, as in `p.quiet`; an object among the parts has attributes and handlers. */
function make(kind, ...parts) {
  const [tag, ...classes] = kind.split('.');
  const element = document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  for (const part of parts.flat(Infinity)) {
    if (part === null || part === undefined || part === false) continue;
    if (part instanceof Node || typeof part !== 'object') {
      element.append(part);
      continue;
    }
    for (const [name, value] of Object.entries(part)) {
      if (name === 'style') Object.assign(element.style, value);
      else if (typeof value === 'function') element.addEventListener(name, value);
      else if (value !== null) element.setAttribute(name, value);
    }
  }
  return element;
}

/** Replaces a part of the page only if it has changed, and keeps the keyboard's place. */
function show(id, ...parts) {
  const place = byId(id), fresh = make('div', parts);
  const old = [...place.childNodes], next = [...fresh.childNodes];
  if (old.length === next.length && old.every((node, index) => node.isEqualNode(next[index]))) return;
  const key = place.contains(document.activeElement) && document.activeElement.dataset.key;
  const scrolled = place.scrollTop;
  place.replaceChildren(...next);
  place.scrollTop = scrolled;
  if (key) [...place.querySelectorAll('[data-key]')].find(one => one.dataset.key === key)?.focus({ preventScroll: true });
}

/** A part that opens, and stays open when the page is drawn again. */
function fold(kind, key, title, ...parts) {
  const toggle = event => state.open[event.target.open ? 'add' : 'delete'](key);
  return make(kind, { open: state.open.has(key) ? '' : null, toggle }, make('summary', { 'data-key': key }, title), parts);
}

function table(names, rows) {
  return make('table', make('thead', make('tr', names.map(name => make('th', { scope: 'col' }, name)))),
    make('tbody', rows.map(([first, ...rest]) => make('tr', make('th', { scope: 'row' }, first),
      rest.map((cell, index) => make('td', { 'data-name': names[index + 1] }, cell ?? '–'))))));
}

function size(bytes) {
  if (typeof bytes !== 'number') return null;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${+(bytes / 1024 ** power).toFixed(power > 2 ? 1 : 0)} ${['bytes', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

const lasting = ms => ms < 1000 ? `${ms} ms` : ms < 120e3 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 60e3)} min`;
const clock = new Intl.DateTimeFormat(undefined, {
  month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' });
const when = ms => clock.format(ms);
const quoted = word => /^[\w.:/@=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

async function ask(path, seconds = 40) {
  // Without the user and password that the address may have: fetch refuses those.
  const answer = await fetch(`${location.origin}${location.pathname}/${path}`, { signal: AbortSignal.timeout(seconds * 1000) });
  if (answer.status === 503) throw new Error((await answer.json()).error);
  if (!answer.ok) throw new Error(`HTTP status ${answer.status}`);
  return answer.json();
}

// -------------------------------------------------------------------------------------------------------------- now

function showVerdict({ problems, notes, leader, members }) {
  const isIll = members.some(member => member.leads && !member.healthy);
  const leads = leader === null ? 'The cluster has no leader.'
    : isIll ? `${leader} has the leader key, but may not be accepting writes.` : `${leader} is the leader.`;
  const count = problems.length === 1 ? 'One thing needs' : `${problems.length} things need`;
  byId('verdict').className = problems.length ? 'card bad' : 'card good';
  show('verdict', make('h2', problems.length ? `⚠ ${leads} ${count} attention:` : `✓ ${leads} Nothing is wrong.`),
    problems.length > 0 && make('ul', problems.map(text => make('li', text))), notes.map(text => make('p.quiet', text)));
}

function showTree(members) {
  const drawn = new Set();
  function branch(member, isCopy) {
    if (drawn.has(member)) return null;
    drawn.add(member);
    const below = members.filter(other => other.upstream === member.name).map(other => branch(other, true)).filter(Boolean);
    return make('li',
      isCopy && make(member.synchronous ? 'span.edge.waited' : 'span.edge',
        member.quorum ? 'in the quorum' : member.synchronous ? 'synchronous' : 'asynchronous'),
      make(`button.node.${member.leads ? 'leader' : ''}.${member.healthy ? '' : 'ill'}`,
        { 'aria-pressed': member.name === state.chosen, 'data-key': member.name, click: () => choose(member.name) },
        make('b', `${member.healthy ? '' : '⚠ '}${member.name}`),
        make('span.quiet', [member.role, member.healthy ? null : member.state, member.zone].filter(Boolean).join(' · '))),
      below.length > 0 && make('ul', { 'aria-label': `Streaming from ${member.name}` }, below));
  }
  const rank = member => member.leads ? 0 : member.upstream === null ? 1 : 2;
  show('drawing', make('ul.tree', [...members].sort((a, b) => rank(a) - rank(b)).map(member => branch(member, false))));
}

const lastBackup = members => Math.max(0, ...members.map(member => member.archive?.last_backup_ms ?? 0));

function showMore({ members, zones }) {
  const card = (title, ...parts) => make('section.card', make('h2', title), parts);
  const slots = members.flatMap(member => member.slots.map(slot =>
    [slot.name, member.name, slot.lost ? make('span.warn', 'lost') : slot.active ? 'in use' : 'idle', size(slot.wal_bytes)]));
  const restarts = members.filter(member => member.pending_restart !== null);
  const archives = members.map(member => member.archive).filter(Boolean);
  const backup = lastBackup(members);
  const known = archives.filter(archive => archive.known);
  const jobs = members.find(member => member.leads)?.archive?.jobs ?? [];
  const missing = Math.max(0, ...known.map(archive => archive.missing));
  const waiting = members.find(member => member.leads)?.archive?.waiting;
  show('more',
    card('Slots', slots.length ? table(['Slot', 'On', 'State', 'Retained WAL'], slots) : make('p', 'There are none.')),
    card('Backups and archive', known.length + jobs.length === 0
      ? make('p', 'No member reports a wal_archive or a backup command. Backups that the agents do not start are not shown here.')
      : [make('p', backup ? `The newest backup began ${when(backup)}.` : make('span.warn', 'There is no backup yet.')),
        (known.some(archive => archive.backup_running) || jobs.some(job => !job.ended && !job.rehearsal)) && make('p', 'A backup is running.'),
        known.length > 0 && make('p', missing ? make('span.warn', `The archive lacks ${missing} WAL files.`) : 'The archive has no gap.')],
      waiting > 0 && make('p', `WAL files waiting to be archived: ${waiting}.`)),
    restarts.length > 0 && card('Pending restarts', table(['Member', 'Because of'], restarts.map(one => [one.name, one.pending_restart]))),
    zones.length > 0 && card('Zones', make('ul', zones.map(text => make('li', `${text}.`)))));
}

function showNow() {
  const now = state.now;
  document.title = `${now.problems.length ? '⚠ ' : ''}${now.scope} · Matriarch`;
  show('title', `Cluster ${now.scope}`);
  show('source', `As ${now.served_by} sees it, ${when(now.at_ms)} (${clock.resolvedOptions().timeZone})`);
  showVerdict(now);
  showTree(now.members);
  const hasZones = now.members.some(member => member.zone !== null);
  show('members', table(['Member', 'Host', 'Role', 'State', 'Timeline', 'Lag', 'Fence', ...hasZones ? ['Zone'] : []],
    now.members.map(one => [one.name, one.host, one.role, one.healthy ? one.state : make('span.warn', one.state), one.timeline,
      size(one.lag_bytes), one.fence, ...hasZones ? [one.zone] : []])));
  showMore(now);
  showForecast();
}

// ---------------------------------------------------------------------------------------------------------- what if

function choose(name) {
  Object.assign(state, { chosen: state.chosen === name ? null : name, forecast: null });
  showNow();
  loadForecast();
}

async function loadForecast() {
  const name = state.chosen;
  state.forecastAt = performance.now();
  if (name === null) return;
  const forecast = await ask(`what-if?lose=${encodeURIComponent(name)}`)
    .catch(error => ({ sentences: [`The simulation failed: ${error.message}.`], remarks: [] }));
  if (name !== state.chosen) return;
  state.forecast = forecast;
  showForecast();
}

function command(text) {
  const code = make('code', text), said = make('span.quiet', state.copied?.text === text && state.copied.word);
  async function click() {
    getSelection().selectAllChildren(code);
    // Without TLS a page has no clipboard.
    const isDone = await navigator.clipboard?.writeText(text).then(() => true, () => false) || document.execCommand('copy');
    state.copied = { text, word: isDone ? 'Copied' : 'Press Ctrl-C' };
    said.textContent = state.copied.word;
  }
  return make('p.command', code, make('button', { click, 'data-key': 'copy' }, 'Copy'), said);
}

function showForecast() {
  const { members, leader, scope } = state.now;
  const member = members.find(one => one.name === state.chosen), forecast = state.forecast;
  if (!member) return show('what-if');
  const switchover = leader === null ? ['failover', scope] : ['switchover', scope, '--leader', leader];
  show('what-if', make('div.panel', make('h3', `If the host of ${member.name} fails now`),
    forecast === null ? make('p.quiet', 'Simulating…')
      : [make('p', forecast.sentences.join(' ')), (forecast.failover_risks ?? []).map(text => make('p', text)),
        forecast.remarks.map(text => make('p.quiet', `${text}.`))],
    make('h3', member.leads ? `To switch over from ${member.name} to the best standby` : `To make ${member.name} the leader`),
    leader === null && make('p.warn', 'This overrides the election, and loses the commits that this member lacks.'),
    command(['matriarch', ...switchover, ...member.leads ? [] : ['--candidate', member.name]].map(quoted).join(' '))));
}

// ------------------------------------------------------------------------------------------------------------- then

const signs = { failover: '▲', switchover: '◆', leader: '◆', configuration: '●', restart: '■', backup: '▼' };
const sign = event => signs[event.kind] ?? '○';
const keyOf = event => `${event.at_ms} ${event.title}`;

function range() {
  const end = state.now.at_ms, chosen = byId('span').value, oldest = state.story.events[0]?.at_ms ?? end;
  const length = chosen === 'auto' ? Math.min(604800e3, Math.max(60e3, (end - oldest) * 1.05)) : chosen * 1000;
  return { start: end - length, length, end };
}

function telling(event) {
  const fact = one => make('p.facts', make('code', `${when(one.at_ms)} ${one.member}: ${one.text} [${one.rule}] ${one.facts}`));
  return make('div.panel',
    event.phases.length > 0 && make('ol.phases', { 'aria-label': 'Phases' }, event.phases.map(phase =>
      make('li', { style: { flexGrow: phase.ms } }, make('b', lasting(phase.ms)), phase.name))),
    event.sentences.map((sentence, index) => sentence.decisions.length === 0 ? make('p', sentence.text)
      : fold('details', `${keyOf(event)} ${index}`, sentence.text, sentence.decisions.map(fact))));
}

function reveal(event) {
  const list = byId('events'), row = [...list.querySelectorAll('summary')].find(one => one.dataset.key === keyOf(event));
  if (row) list.scrollTop += row.getBoundingClientRect().top - list.getBoundingClientRect().top - 8;
}

/** A backup that an operator makes is no decision of a member. */
function withLastBackup(events) {
  const at_ms = lastBackup(state.now.members);
  if (!at_ms || events.some(event => event.kind === 'backup' && event.at_ms >= at_ms)) return events;
  const sentences = [{ text: 'matriarch backup list shows all backups.', decisions: [] }];
  return [...events, { at_ms, kind: 'backup', title: 'The newest backup began', leader: null, phases: [], sentences }]
    .sort((a, b) => a.at_ms - b.at_ms);
}

/** Returns the last event before the chosen moment. */
function showStory() {
  if (!state.story || !state.now) return null;
  const { start, length, end } = range(), { remarks } = state.story, events = withLastBackup(state.story.events);
  const share = ms => Math.max(0, Math.min(1, (ms - start) / length)), percent = ms => `${(share(ms) * 100).toFixed(1)}%`;
  const moment = state.moment ?? end, changes = events.filter(event => event.leader !== null);
  const terms = changes.map((event, index) => ({ ...event, until: changes[index + 1]?.at_ms ?? end })).filter(term => term.until > start);
  const visible = events.filter(event => event.at_ms >= start);
  const near = state.moment === null ? null : visible.findLast(event => event.at_ms <= moment);
  const pick = event => () => {
    state.moment = event.at_ms;
    state.open.add(keyOf(event));
    showStory();
    reveal(event);
  };
  show('line',
    make('div.track', terms.map(term => make('span.term',
      { style: { left: percent(term.at_ms), width: percent(start + term.until - Math.max(start, term.at_ms)) }, click: pick(term) },
      term.leader)), make('i.cursor', { style: { left: percent(moment) } })),
    make('div.marks', visible.map(event => make(event.is_warning ? 'span.mark.warn' : 'span.mark',
      { style: { left: percent(event.at_ms) }, title: event.title, click: pick(event) }, sign(event)))),
    make('div.ends.quiet', make('span', when(start)), make('span', 'now')));
  const led = changes.findLast(event => event.at_ms <= moment);
  const text = state.moment === null ? 'Move the slider to look back, or open an event.'
    : `${when(moment)}: ${led ? `${led.leader} was the leader, since ${when(led.at_ms)}` : 'no member has a record of the leader'}.`;
  show('moment', make(state.moment === null ? 'span.quiet' : 'span', text));
  byId('scrub').value = share(moment) * 1000;
  byId('scrub').setAttribute('aria-valuetext', state.moment === null ? 'now' : text);
  show('events', visible.length === 0 && make('p', 'Nothing happened in this period.'),
    [...visible].reverse().map(event => fold(event === near ? 'details.event.near' : 'details.event', keyOf(event),
      [make('time', when(event.at_ms)), make(event.is_warning ? 'span.warn' : 'span', { 'aria-hidden': true }, sign(event)), ' ',
        make(event.leader === null ? 'span' : 'b', event.title)], telling(event))),
    remarks.map(remark => make('p.quiet', `${remark}.`)));
  return near;
}

async function loadStory() {
  if (state.isLoading) return;
  state.isLoading = true;
  const time = performance.now();
  try {
    Object.assign(state, { story: await ask('story'), storyAt: time });
  } catch (error) {
    state.story = { events: state.story?.events ?? [], remarks: [`Newer events may be missing: ${error.message}`] };
  }
  state.isLoading = false;
  showStory();
}

byId('span').addEventListener('change', showStory);
byId('scrub').addEventListener('input', ({ target }) => {
  if (!state.story) return;
  const { start, length } = range();
  state.moment = target.value === target.max ? null : start + length * target.value / 1000;
  const near = showStory();
  if (near) reveal(near);
});

// ------------------------------------------------------------------------------------------------------------- life

async function look() {
  try {
    const before = state.now;
    state.now = await ask('now', 6);
    showNow();
    const isNews = before?.revision !== state.now.revision, time = performance.now();
    if (isNews) state.newsAt = time;
    if (time - state.forecastAt > (state.newsAt > state.forecastAt ? 3e3 : 30e3)) loadForecast();
    // The agent keeps a story for a moment, so one more is fetched after the last news.
    if (state.storyAt < state.newsAt + 2500 || time - state.storyAt > 60e3) loadStory();
    showStory();
  } catch (error) {
    const others = (state.now?.members ?? []).filter(one => one.name !== state.now.served_by && /^https?:\/\//.test(one.api));
    byId('verdict').className = 'card bad stale';
    show('verdict', make('h2', `⚠ ${state.now?.served_by ?? 'This member'} cannot show the cluster: ${error.message}`),
      state.now && make('p', `The data below is from ${when(state.now.at_ms)}. `,
        others.map(one => [make('a', { href: `${one.api}/ui`, rel: 'noreferrer' }, `Ask ${one.name}`), ' '])));
  }
}

(async () => {
  for (;;) {
    // A page that nobody sees asks nothing.
    while (document.hidden) await new Promise(resume => document.addEventListener('visibilitychange', resume, { once: true }));
    await look();
    await new Promise(resume => setTimeout(resume, 1500));
  }
})();
