/** The event stream of real daemons, across the death and the restart of the leader. */
import { expect } from 'vitest';
import type { EventView } from '../../../src/api/events.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { EventClient, followByCli } from '../support/events.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const WRITERS = 8;
/** The number of changes before the kill, and again after it. */
const CHANGES = 400;

const withoutTime = (events: readonly EventView[]) => events.map(({ time: _, ...event }) => event);

function createdNames(events: readonly EventView[]): string[] {
  return events.filter(({ type }) => type === 'volume.created').map(({ volumes }) => volumes[0]!.name);
}

/** Creates volumes as fast as the nodes respond. Each writer records the names that were acknowledged, in order. */
function startWriters(cluster: Cluster) {
  let isStopped = false;
  const acknowledged = Array.from({ length: WRITERS }, (): string[] => []);
  const running = acknowledged.map(async (names, writer) => {
    for (let count = 0, node = writer; !isStopped; count++) {
      const name = `w${writer}-${count}`;
      const admin = cluster.admin(cluster.names[node % 3]!);
      // After a failure, the volume may or may not exist. The writer continues on the next node.
      await admin.request('createVolume', { body: { name, size: 1 << 20 } }).then(
        () => names.push(name),
        () => node++,
      );
    }
  });
  const stop = async () => {
    isStopped = true;
    await Promise.all(running);
  };
  atTestEnd(stop);
  const progress = (count: number) => {
    const goal = acknowledged.flat().length + count;
    return eventually(`${goal} changes are acknowledged`, () => acknowledged.flat().length >= goal);
  };
  return { acknowledged, progress, stop };
}

daemonTest('every client sees each change once and in order, across the death of the leader', async () => {
  const cluster = await startCluster();
  const socket = (node: string) => cluster.node(node).adminSocket;
  const leader = (await cluster.leader('n1'))!;
  const [first, second] = cluster.names.filter((name) => name !== leader) as [string, string];
  await cluster.createVolume('disk', '8M', leader);
  const { lastId: start } = await cluster.admin(leader).request('listEvents');
  const follow = (node: string) => new EventClient(start).connect(socket(node));
  const [moving, returning, staying, other] = [
    await follow(leader),
    await follow(leader),
    await follow(first),
    await follow(second),
  ];
  const cli = followByCli(cluster, ['--after', start]);
  const cliAtLeader = followByCli(cluster, ['--after', start, '--node', leader]);
  await cluster.createVolume('early', '1M');
  await eventually('both commands follow', () => cli.events.length > 0 && cliAtLeader.events.length > 0);

  const writers = startWriters(cluster);
  await writers.progress(CHANGES);
  await cluster.kill(leader);
  await eventually('the connections have ended', () => !moving.isOpen && !returning.isOpen);
  await moving.connect(socket(first));
  await writers.progress(CHANGES);
  await writers.stop();
  await eventually('the lease has expired', () => staying.events.some(({ type }) => type === 'node.failed'));
  await cluster.start(leader);
  // The node is still far behind, and has no history of its own.
  await eventually('the node accepts a stream', () => returning.connect(socket(leader)).catch(() => false));
  await cluster.ready(leader);
  await cluster.migrate('disk', first);
  await cluster.createVolume('last', '1M');
  const fromStart = await follow(leader);

  const clients = [moving, returning, staying, other, fromStart];
  const seen = [...clients, cli, cliAtLeader].map(({ events }) => events);
  await eventually('all have the last change', () => seen.every((events) => createdNames(events).includes('last')));
  const end = staying.events.findIndex(({ message }) => message.startsWith('Volume last')) + 1;
  const events = staying.events.slice(0, end);
  for (const each of seen) expect(withoutTime(each.slice(0, end))).toEqual(withoutTime(events));
  expect(clients.flatMap(({ names }) => names)).not.toContain('reset');
  expect(events.filter(({ id }, place) => Number(id) <= Number(events[place - 1]?.id))).toEqual([]);
  const created = createdNames(events);
  for (const names of writers.acknowledged) expect(created.filter((name) => names.includes(name))).toEqual(names);
  const existing = await cluster.json<{ name: string }[]>('volume', 'ls');
  expect(['first', 'disk', ...created].sort()).toEqual(existing.map(({ name }) => name).sort());
  expect(staying.messages).toEqual(
    expect.arrayContaining([
      expect.stringMatching(new RegExp(`^(${first}|${second}) became the leader in term \\d+$`)),
      `${leader} is down: its lease has expired, and it lost the ownership of 1 volume`,
      `${first} took over disk from ${leader}, whose lease had expired`,
    ]),
  );
  // The restarted node has replayed these entries seconds later, and has taken their times from its peers.
  const failure = events.findIndex(({ type }) => type === 'node.failed');
  expect(fromStart.events.slice(0, failure + 1).filter(({ time }, place) => time > events[place]!.time)).toEqual([]);
  expect(await cli.interrupt()).toBe(0);
  const acknowledged = writers.acknowledged.flat().length;
  console.info(
    `${seen.length} clients saw the same ${end} events: ${acknowledged} of ${created.length} creations were acknowledged`,
  );

  const listed = await cluster.json<EventView[]>('events', '--after', start);
  expect(withoutTime(listed.slice(0, end))).toEqual(withoutTime(events));
  expect((await cluster.cli(['events', '--after', 'x'])).error).toMatchObject({ code: 'not-found' });
});
