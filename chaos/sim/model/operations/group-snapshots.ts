/** Group snapshots over slow links, while one guest writes to the volumes in turn and garbage collection starts. */
import { ACCOUNT_LABEL, type Clock, EMPTY, GROUP_LABEL, pause } from '../../../../src/base/index.ts';
import { IO_FLUSH, IO_READ, IO_WRITE } from '../../../../src/volume/index.ts';
import { GroupMembers } from '../../../../src/volume/snapshots/group-members.ts';
import { Host } from '../../host.ts';
import { submit } from '../../ownership/io.ts';
import { bytesOf, CELL_BYTES, valueIn } from '../cells.ts';
import { withDevice } from '../checks.ts';
import type { Disk } from '../model.ts';
import { type ModelBug, replace } from '../planting.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import { collect } from './maintenance.ts';
import { addDisk } from './volumes.ts';

const MAX_VOLUMES = 3;
/** Above the limit of the other operations, which most runs reach early. */
const MAX_DISKS = 10;
const MAX_DELAY_MS = 40;
const WRITE_INTERVAL_MS = 4;
const members = GroupMembers.prototype;

async function snapshotGroup(run: Run): Promise<void> {
  const { model } = run;
  const volumes = model.ofKind('volume');
  while (volumes.length > MAX_VOLUMES) volumes.splice(run.random.below(volumes.length), 1);
  if (volumes.length < 2 || model.disks.size > MAX_DISKS) return;
  const body = { suffix: `g${run.uniqueNumber()}`, volumes: volumes.map(({ name }) => name) };
  run.note('group snapshot', `${body.volumes.join(', ')} as ${body.suffix}`);
  const mayFail = run.mayFail('write', ...volumes.map(({ logId }) => logId));
  const guest = mayFail ? null : new Guest(run, volumes);
  if (guest) await run.succeed(guest.writeRound());
  const collects = !mayFail && run.random.chance(0.3);
  const restore = delaySteps(run, collects);
  const taking = run.anyNode().admin.request('snapshotGroup', { body });
  const result = await run.attempt(Promise.all([taking, guest?.writeDuring(taking)]), mayFail).finally(restore);
  for (const volume of volumes) model.contentOf(volume).unshared.clear();
  // The comparison with the registry finds any snapshot that a failed group has left.
  if (result === FAILED) return;
  const [views] = result;
  const values = guest && (await run.succeed(guest.checkInstant(views.map(({ id }) => id))));
  volumes.forEach((volume, place) => {
    const { id: originId, sizeBytes } = volume;
    const account = volume.labels[ACCOUNT_LABEL];
    const labels = { ...(account !== undefined && { [ACCOUNT_LABEL]: account }), [GROUP_LABEL]: views[0]!.id };
    const disk = { kind: 'snapshot', name: `${volume.name}@${body.suffix}`, sizeBytes, labels, originId } as const;
    const { cells } = model.contentOf(volume);
    addDisk(run, views[place]!, disk, values ? cells.with(0, [values[place]!]) : cells);
  });
  // This also waits for the cycle that was requested during the group.
  if (collects) await collect(run, false);
}

const clockOf = (run: Run): Clock => new Host('group', run.cluster.time.scheduler, 1, () => undefined).clock;

/** With `collects`, requests a GC cycle between a snapshot point and its publication. Returns the undo function. */
function delaySteps(run: Run, collects: boolean): () => void {
  const clock = clockOf(run);
  return replace(members, members.serve, async (original, request) => {
    if (['pause', 'capture'].includes(request.step)) await pause(clock, run.random.below(MAX_DELAY_MS));
    const point = await original(request);
    if (point !== null && collects && !run.registry.collection().running) {
      run.count('gc run before a group was published');
      await run.anyNode().admin.request('collect', { query: { now: false } });
      await pause(clock, MAX_DELAY_MS);
    }
    return point;
  });
}

/** Writes to the first cell of each volume in turn. */
class Guest {
  private readonly run: Run;
  private readonly volumes: readonly Disk[];
  private readonly values: number[] = [];
  /** The values of all volumes after each write. */
  private readonly states = new Set<string>();

  constructor(run: Run, volumes: readonly Disk[]) {
    this.run = run;
    this.volumes = volumes;
  }

  async writeRound(): Promise<void> {
    const { run } = this;
    for (const [place, volume] of this.volumes.entries()) {
      const value = run.uniqueNumber();
      await withDevice(run.anyNode(), volume, async (device) => {
        await submit(device, IO_WRITE, 0, bytesOf(value));
        await submit(device, IO_FLUSH, 0, EMPTY);
      });
      const content = run.model.contentOf(volume);
      content.cells = content.cells.with(0, [value]);
      content.written.add(0);
      this.values[place] = value;
      this.states.add(this.values.join());
    }
  }

  async writeDuring(work: Promise<unknown>): Promise<void> {
    const ended = Promise.allSettled([work]).then(() => true);
    while (!(await Promise.race([ended, pause(clockOf(this.run), WRITE_INTERVAL_MS)]))) await this.writeRound();
  }

  /** Returns the values in the snapshots, which the volumes must have had at one instant. */
  async checkInstant(snapshotIds: readonly string[]): Promise<number[]> {
    const values: number[] = [];
    for (const id of snapshotIds) {
      const bytes = new Uint8Array(CELL_BYTES);
      const device = await this.run.anyNode().data.devices.attach(`id:${id}`);
      await submit(device, IO_READ, 0, bytes).finally(() => device.close());
      values.push(valueIn(bytes));
    }
    if (!this.states.has(values.join()))
      this.run.violate('correct-or-error', `a group has ${values.join(', ')}, which its volumes never had together`);
    return values;
  }
}

export const GROUP_OPERATIONS: readonly Operation[] = [
  { name: 'group snapshot', weight: 6, prelude: ['create'], perform: snapshotGroup },
];

export const GROUP_BUGS: readonly ModelBug[] = [
  {
    name: 'group-pauses-one-by-one',
    mistake: 'an owner acknowledges the pause of a group, but pauses only for its own snapshot point',
    seed: 6,
    caughtBy: 'correct-or-error',
    plant: () =>
      replace(members, members.serve, async (original, request) => {
        if (request.step === 'capture') await original({ ...request, step: 'pause' });
        return request.step === 'pause' ? null : original(request);
      }),
  },
];
