/** Kills and pauses the owner of a volume while it logs writes. ARCHIPELAGO_TEST_ROUNDS sets the faults of each case. */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { startManager } from '../../../chaos/ceph/cluster.ts';
import { pick } from '../../../chaos/process/lifecycle/random.ts';
import { connectAsNewClient } from '../../../chaos/process/new-client.ts';
import { crashesOf } from '../../../chaos/process/node-logs.ts';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { SEED } from '../../support/seed.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster, startCluster, upArguments } from '../support/cluster.ts';
import { contentAt, firstDifference } from '../support/content.ts';
import { LostWrite, OverlappingGuest } from '../support/overlapping-guest.ts';
import { eventually } from '../support/wait.ts';
import { replays, restartWith } from '../support/write-log.ts';

const ROUNDS = Number(process.env['ARCHIPELAGO_TEST_ROUNDS'] ?? 6);
const TIMEOUT = { timeout: (5 + ROUNDS) * 60_000 };
const MIB = 1 << 20;
const SIZE = 32 * MIB;
const FAST_FAILOVER = { lease: { durationMs: 800 }, raft: { heartbeatMs: 50, electionTimeoutMs: 400 } };
/** The overlay then overflows within a round, so that blocks go home and slots are reused under load. */
const SMALL_LOG = { volume: { writeLogBytes: 4 * MIB } };

class Rounds {
  readonly counts = { kills: 0, pauses: 0, successorKills: 0 };
  readonly guest = new OverlappingGuest(SIZE, SEED);
  private readonly prng = new Prng(SEED + 1);
  private readonly cluster: Cluster;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  async run(rounds: number): Promise<void> {
    const { cluster, prng } = this;
    await cluster.admin('n1').request('createVolume', { body: { name: 'disk', size: SIZE, blockSize: MIB } });
    let snapshot: { name: string; content: Uint32Array } | null = null;
    for (let round = 0; round < rounds; round++) {
      const content = await this.injectFault(round % 2 === 0 ? 'kills' : 'pauses');
      if (!prng.chance(0.25)) continue;
      // The writes of the next round then copy their blocks.
      if (snapshot) expect(firstDifference(await contentAt(this.uri(snapshot.name)), snapshot.content)).toBeNull();
      snapshot = { name: `round-${round}`, content };
      await cluster.admin('n1').request('snapshotVolume', { name: 'disk', body: { name: snapshot.name } });
    }
    if (snapshot) expect(firstDifference(await contentAt(this.uri(snapshot.name)), snapshot.content)).toBeNull();
  }

  private uri(volume: string, node = 'n1'): string {
    return this.cluster.uri(volume, node);
  }

  /** Returns the content after the node is back. */
  private async injectFault(fault: 'kills' | 'pauses'): Promise<Uint32Array> {
    const { cluster, guest, prng } = this;
    const entry = pick(prng, cluster.names);
    const client = await connectAsNewClient(this.uri('disk', entry));
    const load = guest.start(client);
    await load.progress(50);
    await cluster.migrate('disk', pick(prng, cluster.names));
    await load.progress(100 + prng.below(1500));
    const owner = await eventually('the volume has an owner', () => cluster.owner('disk'));
    const survivor = entry === owner ? cluster.names.find((name) => name !== owner)! : entry;
    expect(load.errors).toEqual([]);

    cluster.signal(owner, fault === 'kills' ? 'SIGKILL' : 'SIGSTOP');
    this.counts[fault]++;
    // Further writes would hide the lost ones.
    const ended = load.stop();
    if (entry !== owner) expect(await ended, 'another node hides the fault').toEqual([]);
    else if (fault === 'kills') await ended;
    if (prng.chance(0.25)) await this.killSuccessor(survivor);
    await this.verify(survivor);

    if (fault === 'kills') {
      await cluster.kill(owner);
      await cluster.start(owner);
    } else {
      // What the paused owner still has in flight must not undo these writes.
      const later = guest.start(await connectAsNewClient(this.uri('disk', survivor)));
      await later.progress(200);
      expect(await later.stop()).toEqual([]);
      cluster.signal(owner, 'SIGCONT');
      await ended;
    }
    await cluster.ready();
    return this.verify(owner);
  }

  /** It has then just begun to write the replayed data home. */
  private async killSuccessor(via: string): Promise<void> {
    const client = await NbdClient.connect(this.uri('disk', via));
    await client.read(0, 512).finally(() => client.close());
    await this.cluster.killData((await this.cluster.info('disk', via)).owner?.node ?? via);
    this.counts.successorKills++;
  }

  /** A node refuses connections while its data process starts. */
  private verify(node: string): Promise<Uint32Array> {
    return eventually(`${node} serves the volume`, () =>
      this.guest.verify(this.uri('disk', node)).catch((error: unknown) => {
        if (error instanceof ArchipelagoError && error.code === 'unavailable') return null;
        throw error;
      }),
    );
  }
}

/** Returns the launcher of a copy of this program whose takeover applies no frame. */
function copyWithoutReplay(): string {
  const copy = temporaryDirectory();
  for (const part of ['bin', 'src', 'package.json']) cpSync(join(ROOT, part), join(copy, part), { recursive: true });
  for (const part of ['build', 'node_modules']) symlinkSync(join(ROOT, part), join(copy, part));
  const file = join(copy, 'src/volume/write-log/replay.ts');
  const [source, result] = [readFileSync(file, 'utf8'), 'return { start, frames, end };'];
  expect(source).toContain(result);
  writeFileSync(file, source.replace(result, 'return { start, frames: [], end };'));
  return join(copy, 'bin/archipelago.js');
}

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('kills and pauses of an owner with a write log', () => {
  beforeAll(async () => startManager(await sharedCeph()));

  it.for([
    { name: 'the default log' },
    { name: 'a small log', settings: SMALL_LOG },
    { name: 'an encrypted store', settings: SMALL_LOG, isEncrypted: true },
    { name: 'a disk cache', settings: SMALL_LOG, hasCache: true },
  ])('lose no acknowledged write with $name', TIMEOUT, async ({ settings, isEncrypted, hasCache }, { annotate }) => {
    const cache = hasCache ? ['--disk-cache', temporaryDirectory(), '--disk-cache-size', '32M'] : [];
    const cluster = await newCluster();
    cluster.isEncrypted ||= isEncrypted === true;
    await cluster.up(...(await upArguments({})), ...cache);
    await restartWith(cluster, { ...FAST_FAILOVER, ...settings });
    const rounds = new Rounds(cluster);
    await rounds.run(ROUNDS);

    const frames = replays(cluster);
    expect(frames.length, 'the faults that left logged data').toBeGreaterThanOrEqual(ROUNDS / 2);
    expect(crashesOf(cluster)).toEqual([]);
    expect(await cluster.json('volume', 'check', 'disk')).toMatchObject({ ok: true });
    const replayed = { replays: frames.length, frames: frames.reduce((sum, each) => sum + each) };
    await annotate(JSON.stringify({ ...rounds.counts, ...replayed, ...rounds.guest.counts }));
  });

  it('lose acknowledged writes without the replay', async ({ annotate }) => {
    const cluster = await startCluster({ launcher: copyWithoutReplay() });
    const rounds = new Rounds(cluster);
    const error: unknown = await rounds.run(6).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(LostWrite);
    expect(rounds.counts.kills, 'nothing is lost before a fault').toBeGreaterThan(0);
    await annotate(`${JSON.stringify(rounds.counts)}: ${String(error)}`);
  });
});
