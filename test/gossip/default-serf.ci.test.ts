/**
 * A mixed cluster with each agent on a machine of its own. Only there does Serf use its default
 * address, which it announces in 16 bytes and compares byte by byte.
 */
import { expect, test } from 'vitest';
import { Namespace, namespacesMissing } from '../processes/namespace.ts';
import { until } from '../processes/waiting.ts';
import { type ListedMember, serfMissing } from './serf-process.ts';

/** Makes machines at 10.94.0.1 and up, on a bridge that reaches nothing else. */
async function machines(count: number): Promise<Namespace[]> {
  const bridge = await Namespace.create();
  await bridge.run('ip link add lan up type bridge');
  const made: Namespace[] = [];
  for (let number = 1; number <= count; number++) {
    const machine = await Namespace.create();
    await bridge.run(`ip link add port${number} type veth peer name eth0 netns ${machine.pid} &&
      ip link set port${number} master lan up`);
    await machine.run(`ip address add 10.94.0.${number}/24 dev eth0 && ip link set eth0 up &&
      ip route add default dev eth0`);
    made.push(machine);
  }
  return made;
}

async function view(machine: Namespace): Promise<string> {
  const listing = await machine.run('serf members -format=json').catch(() => '{"members":[]}');
  const { members } = JSON.parse(listing) as { members: ListedMember[] };
  const described = members.map(({ name, status, tags }) => `${name} ${status} ${tags.role}`);
  return described.sort().join(', ');
}

test('Serf agents on their default settings see no conflict in what we pass on', async (context) => {
  const missing = namespacesMissing() || serfMissing();
  context.skip(missing !== '', missing);
  const all = await machines(4);
  const [one, two, three, four] = all as [Namespace, Namespace, Namespace, Namespace];
  const everyoneSees = (expected: string, viewers = all) =>
    until(expected, async () => {
      const views = await Promise.all(viewers.map(view));
      return views.every((each) => each === expected);
    });
  const quorate = 'node dist/src/cli/main.js gossip --tag role=js';
  // The Serf agents join through ours, so each first hears of the other from us.
  const serf = (name: string) => `exec serf agent -node=${name} -tag role=go -join=10.94.0.1`;

  one.start(`${quorate} --node q1 --bind 10.94.0.1`);
  await everyoneSees('q1 alive js', [one]);
  const agents = [two.start(serf('s1'))];
  await everyoneSees('q1 alive js, s1 alive go', [one, two]);
  agents.push(three.start(`${serf('s2')} -tag "city=$(printf 'Z\\374rich')"`));
  four.start(`${quorate} --node q2 --bind 10.94.0.4 --join 10.94.0.2`);
  await everyoneSees('q1 alive js, q2 alive js, s1 alive go, s2 alive go');

  await two.run('serf tags -set role=new');
  await everyoneSees('q1 alive js, q2 alive js, s1 alive new, s2 alive go');
  await agents[0]!.stop('SIGINT');
  await everyoneSees('q1 alive js, q2 alive js, s1 left new, s2 alive go', [one, three, four]);
  agents.push(two.start(serf('s1')));
  await everyoneSees('q1 alive js, q2 alive js, s1 alive go, s2 alive go');
  for (const machine of [two, three]) await machine.run('serf join 10.94.0.1 10.94.0.4');

  const lines = agents.flatMap(({ output }) => output.split('\n'));
  expect(lines.filter((line) => /conflict|Failed to decode/i.test(line))).toEqual([]);
  expect(agents.map(({ isRunning }) => isRunning)).toEqual([false, true, true]);
}, 120_000);
