/** Members that do not participate until they are admitted. */
import { afterEach, describe, expect, it } from 'vitest';
import { Cluster } from './support/cluster.ts';

const THREE = ['a', 'b', 'c'] as const;

describe('a member awaiting admission', () => {
  let cluster: Cluster;

  afterEach(async () => {
    await cluster.stop();
  });

  it('sends nothing, and then votes for a candidate whose request it buffered', async () => {
    cluster = await Cluster.start(THREE);
    await cluster.leader();
    for (const id of THREE) await cluster.kill(id);
    const admission = Promise.withResolvers<void>();
    await cluster.open('a');
    await cluster.open('b', { admission: admission.promise });
    let said = 0;
    cluster.allow = (from) => {
      if (from === 'b') said++;
      return true;
    };
    await cluster.pass(10_000);
    expect({ said, leaders: cluster.leaders() }).toEqual({ said: 0, leaders: [] });
    const beforeMs = cluster.clock.nowMs();
    admission.resolve();
    expect(await cluster.leader()).toBe('a');
    // Less than an election timeout: a's vote request was buffered.
    expect(cluster.clock.nowMs() - beforeMs).toBeLessThan(1_000);
  });

  it('campaigns immediately if it received no frames', async () => {
    cluster = await Cluster.start([]);
    const admission = Promise.withResolvers<void>();
    await cluster.open('a', { bootstrap: ['a'], admission: admission.promise });
    await cluster.pass(5_000);
    expect(cluster.leaders()).toEqual([]);
    admission.resolve();
    await cluster.until(() => cluster.leaders().length === 1, 'a leads');
    expect(await cluster.append('a', 'k', '1')).toBe('1');
  });

  it('fails with the error of its admission', async () => {
    cluster = await Cluster.start([]);
    const admission = Promise.withResolvers<void>();
    await cluster.open('a', { bootstrap: ['a'], admission: admission.promise });
    admission.reject(new Error('an older copy'));
    await expect(cluster.pass(100)).rejects.toThrow('an older copy');
    cluster.failures.length = 0;
  });
});

describe('the durable position of a member', () => {
  let cluster: Cluster;

  afterEach(async () => {
    await cluster.stop();
  });

  it('reflects its disk and survives a restart', async () => {
    cluster = await Cluster.start(THREE);
    const leader = await cluster.leader();
    for (let round = 0; round < 5; round++) await cluster.append(leader, 'k', `${round}`);
    const follower = cluster.node(THREE.find((id) => id !== leader) as string);
    const { id, term } = follower.status();
    const heartbeats = () => follower.durablePlace()?.index === cluster.node(leader).status().commitIndex;
    await cluster.until(heartbeats, 'the follower knows that all is committed');
    const place = follower.durablePlace();
    expect(place).toMatchObject({ term, index: cluster.node(leader).status().commitIndex, indexTerm: term });

    await cluster.kill(id);
    const again = await cluster.open(id, { admission: new Promise(() => undefined) });
    expect(again.hasCommitted(place?.index as number, term)).toBe(true);
    expect(again.hasCommitted(place?.index as number, term + 1)).toBe(false);
    expect(again.hasCommitted((place?.index as number) + 100, term)).toBe(false);
    expect(again.durablePlace()?.term).toBe(term);
  });
});
