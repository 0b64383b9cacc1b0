/** Recovery of a group from a lost majority, with one surviving member. */
import { afterEach, expect, it } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { LevelStorage, Survivor } from '../../src/raft/index.ts';
import { Cluster } from './support/cluster.ts';
import { Registers } from './support/register.ts';

let cluster: Cluster;

afterEach(async () => {
  await cluster.stop();
});

async function goOnAlone(id: string, ...texts: readonly string[]): Promise<string[]> {
  const storage = await LevelStorage.open({ id, directory: cluster.directory(id), bootstrap: [], log: silentLog });
  try {
    const survivor = await Survivor.open(storage, new Registers());
    survivor.passTerm(1_000);
    const answers: string[] = [];
    for (const text of texts)
      answers.push(Buffer.from(await survivor.propose(Registers.command({ key: 'k', append: text }))).toString());
    await survivor.goOnAlone(id);
    return answers;
  } finally {
    await storage.close();
  }
}

it('keeps all of the member’s entries, committed or not, and the added ones', async () => {
  cluster = await Cluster.start(['a', 'b', 'c']);
  const leader = await cluster.leader();
  for (let entry = 0; entry < 20; entry++) await cluster.append(leader, 'k', 'x');
  const others = ['a', 'b', 'c'].filter((id) => id !== leader);
  cluster.partition([leader], others);
  // No other member receives this entry.
  cluster
    .node(leader)
    .propose(Registers.command({ key: 'k', append: 'y' }), { timeoutMs: 100 })
    .catch(() => undefined); // It never commits.
  await cluster.pass(1_000);
  for (const id of ['a', 'b', 'c']) await cluster.kill(id);

  const whole = `${'x'.repeat(20)}y`;
  expect(await goOnAlone(leader, '1', '2')).toEqual([`${whole}1`, `${whole}12`]);
  await cluster.open(leader);
  await cluster.until(() => cluster.node(leader).status().role === 'leader', 'it leads');
  expect(await cluster.append(leader, 'k', '3')).toBe(`${whole}123`);
  expect(cluster.node(leader).status()).toMatchObject({ voters: [leader], learners: [] });
  expect(cluster.node(leader).status().term).toBeGreaterThan(1_000);
});

it('also recovers from a learner', async () => {
  cluster = await Cluster.start(['a', 'b', 'c']);
  await cluster.append(await cluster.leader(), 'k', 'x');
  await cluster.pass(1_000);
  for (const id of ['a', 'b', 'c']) await cluster.kill(id);
  await goOnAlone('b');
  await cluster.open('b');
  expect(await cluster.append('b', 'k', 'y')).toBe('xy');
});
