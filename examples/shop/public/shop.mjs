/** The shop's page. `/demo` is served by `npm run demo`, and all other paths reach an instance. */
import { followStreams } from './shared-streams.mjs';

const labels = {
  waiting: 'Wait for a worker',
  cancelled: 'Cancelled',
  charging: 'Charge',
  declined: 'Card declined',
  packing: 'Pack',
  shipped: 'Shipped',
};
const stateStyles = { up: 'done', starting: 'active', stopping: 'active', down: 'failed' };
const problem = document.querySelector('#problem');
const cards = new Map();
const shownUpdates = new Set();

document.querySelector('#products').addEventListener('submit', (event) => {
  event.preventDefault();
  // An instance can stop during the request. The id makes it safe to repeat.
  post('orders', { id: crypto.randomUUID(), product: event.submitter.value }, { retries: 5 });
});
document.querySelector('#operations').addEventListener('submit', (event) => {
  event.preventDefault();
  post('demo/operations', { operation: event.submitter.value });
});
for (const button of document.querySelectorAll('#products button')) {
  const body = new Blob([JSON.stringify({ product: button.value })], { type: 'application/json' });
  button.addEventListener('pointerenter', () => navigator.sendBeacon('glances', body));
}
followStreams({
  updates: showUpdate,
  glances: (product) =>
    setText(document.querySelector('#glance'), `A visitor just looked at: ${product}.`),
  stock: showStock,
});
pollDemo();
pollSummary();

function showStock(left) {
  for (const button of document.querySelectorAll('#products button')) {
    const units = left[button.value];
    setText(button.querySelector('output'), units === 0 ? 'Sold out' : `${units} in stock`);
  }
}

async function pollSummary() {
  const summary = document.querySelector('#summary');
  try {
    const response = await fetch('summary');
    if (!response.ok) throw new Error(`status ${response.status}`);
    const { sales, lastProduct } = await response.json();
    setText(summary, `Your last order: ${lastProduct}. Sales, counted once a minute: ${sales}.`);
  } catch (error) {
    setText(summary, `The summary is not available: ${error.message}`);
  }
  setTimeout(pollSummary, 1000);
}

async function post(path, body, { retries = 0 } = {}) {
  try {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(path, { method: 'POST', headers, body: JSON.stringify(body) });
    if (response.status >= 500) throw new Error(`status ${response.status}`);
    problem.textContent = response.ok ? '' : (await response.json()).error;
  } catch (error) {
    if (retries > 0) setTimeout(() => post(path, body, { retries: retries - 1 }), 500);
    else problem.textContent = `The request failed: ${error.message}`;
  }
}

function showUpdate({ id, product, status, instance }, offset) {
  // A stream starts over when another tab takes it. After a recovery, an offset can be used again.
  const mark = `${offset} ${id} ${status}`;
  if (shownUpdates.has(mark)) return;
  shownUpdates.add(mark);
  const card = cards.get(id) ?? addCard(id, product);
  // A step's last message can arrive after the cancellation.
  if (card.dataset.status === 'cancelled') return;
  const steps = card.querySelector('ol');
  const previous = steps.lastElementChild;
  if (previous?.className === 'active') {
    // The same status twice in a row means that a step was interrupted and has started again.
    const interrupted = card.dataset.status === status || status === 'cancelled';
    previous.className = interrupted ? 'failed' : 'done';
    if (interrupted) previous.append(' (interrupted)');
  }
  const style = { shipped: 'done', declined: 'failed', cancelled: 'failed' }[status] ?? 'active';
  steps.append(listItem(labels[status] + (instance ? ` on ${instance}` : ''), style));
  card.dataset.status = status;

  const kill = card.querySelector('button');
  kill.hidden = status !== 'packing';
  kill.value = instance;
  kill.textContent = `Kill instance ${instance}`;
}

function addCard(id, product) {
  const card = document.querySelector('#order').content.firstElementChild.cloneNode(true);
  const link = card.querySelector('a');
  link.textContent = `Order ${id}: ${product}`;
  link.href = `console/#/queues?${new URLSearchParams({ queue: 'orders', id })}`;
  const kill = card.querySelector('button');
  kill.addEventListener('click', () => post('demo/kill', { instance: kill.value }));
  document.querySelector('#orders').prepend(card);
  cards.set(id, card);
  return card;
}

/** Shows which processes are alive, and what the bank has actually charged. */
async function pollDemo() {
  const list = document.querySelector('#instances');
  try {
    const response = await fetch('demo/status');
    const { instances, activity, failure, possible, charges, refunds } = await response.json();
    list.replaceChildren(
      ...instances.map(({ name, state }) =>
        listItem(`Instance ${name}: ${state}`, stateStyles[state]),
      ),
    );
    setText(document.querySelector('#activity'), activity === '' ? failure : `${activity}…`);
    for (const button of document.querySelectorAll('#operations button')) {
      button.disabled = !possible.includes(button.value);
    }
    for (const [id, card] of cards) {
      const count = charges.filter(({ order }) => order === id).length;
      const charged = ['Not charged', 'Charged once'][count] ?? `Charged ${count} times`;
      const isRefunded = count > 0 && refunds.includes(id);
      setText(card.querySelector('.charges'), isRefunded ? `${charged}, refunded` : charged);
      const kill = card.querySelector('button');
      const state = instances.find(({ name }) => name === kill.value)?.state;
      kill.disabled = state !== 'up' || !possible.includes('kill');
      if (state === 'down') setText(kill, 'Killed. Waiting for failover…');
      if (state === undefined) setText(kill, 'Stopped. Waiting for another instance…');
    }
  } catch (error) {
    list.replaceChildren(listItem(`The demo is not reachable: ${error.message}`, 'failed'));
  }
  setTimeout(pollDemo, 500);
}

/** Screen readers announce every write, even of the same text. */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

function listItem(textContent, className) {
  return Object.assign(document.createElement('li'), { textContent, className });
}
