/**
 * Five switches between two sites of three nodes, one of them on Ceph, with the commands of the guide. The guests keep
 * a model of their disks, and QEMU compares each disk with it when its guest starts.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { allocatedBytes } from '../../../chaos/process/store-files.ts';
import type { ScheduleView } from '../../../src/api/schedules.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { MIB } from '../support/backups.ts';
import { run } from '../support/processes.ts';
import { type MeasuredCluster, RADOS_DATA_BYTES, startMeasuredCluster } from '../support/store-bytes.ts';
import { eventually } from '../support/wait.ts';

const DISK_BYTES = 16 * MIB;
const WRITE_BYTES = 64 * 1024;
const KEEP = 2;
const AGING_RUNS = 6;
const FOLLOWED = ['db-data', 'db-log', 'web1', 'web2'];
/** Only the first site writes to it, and only its site backup has it. */
const UNFOLLOWED = 'archive';
const SWITCHES = ['disaster', 'planned', 'planned, after a kill', 'disaster', 'planned'];
const SOON = { timeout: 120_000, interval: 500 };

type Site = MeasuredCluster;
type Models = Map<string, Buffer>;

const apiOf = ({ cluster }: Site) => cluster.admin('n1').request;
const countRecords = async (site: Site) => (await apiOf(site)('listVolumes')).length;
const copyOf = (models: Models): Models => new Map(Array.from(models, ([name, data]) => [name, Buffer.from(data)]));

class Guest {
  readonly name: string;
  readonly definition: string;
  private readonly disk: NbdClient;
  private readonly model: Buffer;

  private constructor(name: string, definition: string, disk: NbdClient, model: Buffer) {
    [this.name, this.definition, this.disk, this.model] = [name, definition, disk, model];
  }

  static async start({ cluster }: Site, name: string, model: Buffer): Promise<Guest> {
    const node = cluster.names[randomInt(3)]!;
    const { uri } = await cluster.jsonVia<{ uri: string }>(node, 'volume', 'uri', name, '--pinned');
    const expected = join(temporaryDirectory(), name);
    writeFileSync(expected, model);
    await run('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', expected, uri]);
    return new Guest(name, uri, await NbdClient.connect(uri), model);
  }

  /** The guest writes only to the first quarter, so a clone keeps sharing the rest. */
  async work(writes = 4): Promise<void> {
    for (let count = 0; count < writes; count++)
      await this.write(randomInt(DISK_BYTES / 4 / WRITE_BYTES) * WRITE_BYTES, WRITE_BYTES);
  }

  async write(offset: number, length: number): Promise<void> {
    const data = randomBytes(length);
    await this.disk.write(offset, data, { fua: true });
    data.copy(this.model, offset);
  }

  stop = () => this.disk.close();
}

it('keeps the data and the space through five switches', { timeout: 45 * 60_000 }, async () => {
  const target = temporaryDirectory();
  let [primary, standby] = [await startMeasuredCluster('file'), await startMeasuredCluster('rados', RADOS_DATA_BYTES)];
  const home = primary;
  let models: Models = new Map();
  let guests: Guest[] = [];
  const oldDefinitions = new Map<Site, string[]>();

  const runSchedule = async (name: string) =>
    (await primary.cluster.json<ScheduleView>('schedule', 'run', name)).lastRun!.id!;
  const writers = () => guests.filter(({ name }) => primary === home || name !== UNFOLLOWED);
  const work = () => Promise.all(writers().map((guest) => guest.work()));
  const stopGuests = () => Promise.all(guests.map((guest) => guest.stop()));
  const follow = () => standby.cluster.json('standby', 'follow', '--from', target, '--schedule', 'mirror');
  const sync = () => standby.cluster.json('standby', 'sync');

  async function startGuests(): Promise<void> {
    guests = await Promise.all(Array.from(models, ([name, model]) => Guest.start(primary, name, model)));
    for (const uri of oldDefinitions.get(primary) ?? []) await expect(NbdClient.connect(uri)).rejects.toThrow();
    const replaceable = guests.filter(({ name }) => primary !== home || name !== UNFOLLOWED);
    oldDefinitions.set(
      primary,
      replaceable.map(({ definition }) => definition),
    );
  }

  async function createSchedule(): Promise<void> {
    if ((await apiOf(primary)('listSchedules')).some(({ name }) => name === 'mirror')) return;
    const settings = ['--label', 'site=mirror', '--group-by', 'vm', '--cron', '@yearly', '--keep', String(KEEP)];
    await primary.cluster.json('schedule', 'create', 'mirror', ...settings, '--to', target);
  }

  async function createVolumes(): Promise<void> {
    const api = apiOf(primary);
    for (const name of ['db-data', 'db-log', 'image', UNFOLLOWED]) {
      await api('createVolume', { body: { name, size: DISK_BYTES } });
      models.set(name, Buffer.alloc(DISK_BYTES));
      const guest = await Guest.start(primary, name, models.get(name)!);
      await guest.write(0, DISK_BYTES).finally(guest.stop);
    }
    await primary.cluster.json('volume', 'snapshot', 'image', 'image@1');
    for (const name of ['web1', 'web2']) {
      await primary.cluster.json('volume', 'clone', 'image@1', name);
      models.set(name, Buffer.from(models.get('image')!));
    }
    await primary.cluster.json('volume', 'rm', '--permanent', 'image@1', 'image');
    models.delete('image');
    for (const name of FOLLOWED) await api('labelVolume', { name, body: { site: 'mirror', vm: name.split('-')[0]! } });
  }

  /** The site backup follows the guests' last writes, so the unfollowed volume loses nothing either. */
  const backUpSite = () => primary === home && runSchedule('nightly');

  async function loseSite(): Promise<void> {
    await work();
    await backUpSite();
    await runSchedule('mirror');
    const applied = copyOf(models);
    // Only the followed volumes diverge, because the first site keeps its unfollowed one.
    await Promise.all(guests.filter(({ name }) => name !== UNFOLLOWED).map((guest) => guest.work()));
    await primary.cluster.killAll();
    await stopGuests();
    models = applied;
    await standby.cluster.json('standby', 'promote', '--yes');
  }

  async function killWhileApplying(): Promise<void> {
    const leader = (await standby.cluster.leader('n1'))!;
    const api = standby.cluster.admin(leader).request;
    await api('followStandby', { body: { target, schedule: 'mirror', bytesPerSecond: MIB / 2 } });
    await Promise.all(writers().map((guest) => guest.write(0, DISK_BYTES / 4)));
    await runSchedule('mirror');
    // The kill ends this request.
    void api('syncStandby').catch(() => undefined);
    const isApplying = async () =>
      (await api('standbyStatus')).behind?.groups.some(({ doneBytes }) => doneBytes > 0) === true;
    await eventually('the standby is applying the run', isApplying, SOON.timeout);
    await standby.cluster.kill(leader);
    await standby.cluster.up();
    await standby.cluster.json('standby', 'follow', '--from', target, '--schedule', 'mirror', '--bandwidth', '0');
  }

  async function switchAsPlanned(): Promise<void> {
    await work();
    await stopGuests();
    await backUpSite();
    const lastRun = await runSchedule('mirror');
    await primary.cluster.json('schedule', 'pause', 'mirror');
    await sync();
    await standby.cluster.json('standby', 'promote', '--yes', '--run', lastRun);
  }

  /** Returns the bytes that the site still uses. */
  async function cleanUp(site: Site): Promise<number> {
    const api = apiOf(site);
    const { items } = await api('cleanUpStandby', { body: { dryRun: true } });
    const diverged = items.filter(({ state, kind }) => state === 'spared' && kind === 'volume');
    const discards = diverged.flatMap(({ name }) => ['--discard', name, '--i-accept-loss']);
    await site.cluster.json('standby', 'cleanup', '--yes', ...discards);
    await site.cluster.json('trash', 'empty');
    await site.cluster.json('gc', 'run', '--now');
    return site.storeBytes();
  }

  async function removeDivergedBackups(): Promise<void> {
    const backups = await primary.cluster.json<{ id: string }[]>('backup', 'ls', '--from', target, '--diverged');
    if (backups.length > 0)
      await primary.cluster.json('backup', 'rm', ...backups.map(({ id }) => id), '--from', target);
  }

  await createVolumes();
  await createSchedule();
  await home.cluster.json('schedule', 'create', 'nightly', '--all', '--cron', '@yearly', '--keep', '1', '--to', target);
  await startGuests();
  // The first figures must not be those of new volumes, whose clones and backups still share everything.
  await Promise.all(guests.map((guest) => guest.write(0, DISK_BYTES / 4)));
  await runSchedule('mirror');
  await follow();
  await sync();
  for (let count = 0; count < AGING_RUNS; count++) await work().then(() => runSchedule('mirror'));

  const figures: Record<string, number>[] = [];
  for (const [place, kind] of SWITCHES.entries()) {
    if (kind.includes('kill')) await killWhileApplying();
    await (kind === 'disaster' ? loseSite() : switchAsPlanned());
    [primary, standby] = [standby, primary];
    await createSchedule();
    if (primary !== home) await primary.cluster.json('backup', 'restore', '--all', '--replace-older', '--from', target);
    await startGuests();
    await runSchedule('mirror');
    if (kind === 'disaster') await standby.cluster.up();
    await follow();
    for (let count = 0; count <= KEEP; count++) {
      await work();
      await runSchedule('mirror');
      await sync();
    }
    // The next takeover must cope with what this one has left.
    if (place === 1) continue;
    const stores = { primary: await cleanUp(primary), standby: await cleanUp(standby) };
    await removeDivergedBackups();
    const backups = await primary.cluster.json<{ volume: string }[]>('backup', 'ls', '--from', target);
    const counts = {
      backups: backups.length,
      atPrimary: await countRecords(primary),
      atStandby: await countRecords(standby),
    };
    figures.push({ switches: place + 1, ...stores, target: allocatedBytes(target), ...counts });
  }
  await stopGuests();
  console.table(figures);
  for (const place of ['primary', 'standby', 'target', 'backups', 'atPrimary', 'atStandby'] as const)
    expect(figures.at(-1)![place]! / figures[0]![place]!, place).toBeLessThanOrEqual(1.2);
});
