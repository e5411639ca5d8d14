/** The shop's page. `/orders` and `/updates` reach an instance; `/demo` is served by `npm run demo`. */
const labels = {
  charging: 'Charge',
  declined: 'Card declined',
  packing: 'Pack',
  shipped: 'Shipped',
};
const problem = document.querySelector('#problem');
const cards = new Map();

document.querySelector('#products').addEventListener('submit', (event) => {
  event.preventDefault();
  post('orders', { id: crypto.randomUUID(), product: event.submitter.value });
});
new EventSource('updates').addEventListener('message', ({ data }) => showUpdate(JSON.parse(data)));
pollDemo();

async function post(path, body) {
  try {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(path, { method: 'POST', headers, body: JSON.stringify(body) });
    problem.textContent = response.ok ? '' : (await response.json()).error;
  } catch (error) {
    problem.textContent = `The request failed: ${error.message}`;
  }
}

function showUpdate({ id, product, status, instance }) {
  const card = cards.get(id) ?? addCard(id, product);
  const steps = card.querySelector('ol');
  const previous = steps.lastElementChild;
  if (previous?.className === 'active') {
    // A step only starts twice if its first run was not recorded.
    const interrupted = card.dataset.status === status;
    previous.className = interrupted ? 'failed' : 'done';
    if (interrupted) previous.append(' (interrupted)');
  }
  const style = { shipped: 'done', declined: 'failed' }[status] ?? 'active';
  steps.append(listItem(`${labels[status]} on ${instance}`, style));
  card.dataset.status = status;

  const kill = card.querySelector('button');
  kill.hidden = status !== 'packing';
  kill.value = instance;
  kill.textContent = `Kill instance ${instance}`;
}

function addCard(id, product) {
  const card = document.querySelector('#order').content.firstElementChild.cloneNode(true);
  const link = card.querySelector('a');
  link.textContent = `Order ${id.slice(0, 8)}: ${product}`;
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
    const { instances, charges } = await (await fetch('demo/status')).json();
    list.replaceChildren(
      ...instances.map(({ name, state }) =>
        listItem(`Instance ${name}: ${state}`, state === 'up' ? 'done' : 'failed'),
      ),
    );
    for (const [id, card] of cards) {
      const count = charges.filter(({ order }) => order === id).length;
      setText(
        card.querySelector('.charges'),
        ['Not charged', 'Charged once'][count] ?? `Charged ${count} times`,
      );
      const kill = card.querySelector('button');
      kill.disabled = instances.some(({ state }) => state !== 'up');
      const isDead = instances.some(({ name, state }) => name === kill.value && state !== 'up');
      if (isDead) setText(kill, 'Killed. Waiting for failover…');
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
