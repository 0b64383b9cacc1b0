/**
 * Maps and unmaps ten volumes at random with the CLI and this machine's preferred driver. Three of them are mounted.
 * Meanwhile mount namespaces come and go, helpers are killed at rest and during commands, stale records appear, and
 * foreign devices take the numbers that become free. After each command the kernel must have exactly the expected
 * devices, each with its volume's data, and all foreign ones.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Prng } from '../../../src/base/index.ts';
import { startCluster } from '../cluster.ts';
import {
  type Container,
  type ForeignDevice,
  MappedHost,
  type MarkedVolume,
  type VolumeService,
  volumeService,
} from '../mapped-host.ts';
import { countFor, type Soak, type SoakOptions, type SoakResult } from '../soak.ts';
import { eventually } from '../wait.ts';

const COMMANDS_A_MINUTE = 100;
const VOLUMES = 10;
/** The last one is the neighbor's. */
export const VOLUME_NAMES = Array.from({ length: VOLUMES + 1 }, (_, index) => `volume${index}`);
const MOUNTED_VOLUMES = 3;
const MAX_CONTAINERS = 4;
const MAX_FOREIGN_DEVICES = 4;
/** A helper needs about this long to create its device. */
const KILL_WITHIN_MS = 40;

export const soak: Soak = {
  name: 'mappings',
  summary: '200 maps and unmaps of ten volumes, among mount namespaces, killed helpers and foreign devices',
  minutes: 2,
  async run(options) {
    const cluster = await startCluster(options.atEnd, '--nodes', '1');
    return mapAtRandom(volumeService(cluster), MOUNTED_VOLUMES, options);
  },
};

export async function mapAtRandom(
  service: VolumeService,
  mountedVolumes: number,
  { minutes, seed, note, atEnd, signal }: SoakOptions,
): Promise<SoakResult> {
  const [host, neighbor] = [new MappedHost(atEnd, service), new MappedHost(atEnd, service, 'neighbor')];
  const run = new MappingRun(host, neighbor, mountedVolumes, seed);
  await run.prepare();
  const commands = countFor(minutes, COMMANDS_A_MINUTE);
  for (let done = 1; done <= commands && !signal.aborted && run.problems.length === 0; done++) {
    await run.step();
    if (done % 20 === 0) note(`${done} commands`);
  }
  await run.finish();
  for (const problem of run.problems) note(problem);
  return { ...run.counts, violations: run.problems.length };
}

class MappingRun {
  readonly problems: string[] = [];
  readonly counts = {
    ...{ maps: 0, unmaps: 0, nbdMaps: 0, namespaces: 0, killsAtRest: 0, killsInCommands: 0 },
    ...{ staleRecords: 0, foreignDevices: 0, staleNumbersReused: 0 },
  };
  private readonly host: MappedHost;
  /** Another directory of records, whose one volume is a foreign device of the same driver. */
  private readonly neighbor: MappedHost;
  private readonly mountedVolumes: number;
  private readonly prng: Prng;
  private readonly volumes: MarkedVolume[] = [];
  private readonly mapped = new Map<MarkedVolume, string>();
  private readonly containers: Container[] = [];
  private readonly foreign: ForeignDevice[] = [];
  private theirs!: MarkedVolume;
  private theirDevice = '';

  constructor(host: MappedHost, neighbor: MappedHost, mountedVolumes: number, seed: number) {
    this.mountedVolumes = mountedVolumes;
    this.host = host;
    this.neighbor = neighbor;
    this.prng = new Prng(seed);
  }

  async prepare(): Promise<void> {
    for (let index = 0; index < VOLUMES; index++) {
      const volume = await this.host.createVolume(
        VOLUME_NAMES[index]!,
        index < this.mountedVolumes ? 'blank' : 'marked',
      );
      this.volumes.push(volume);
      if (this.mountPointOf(volume) !== null) {
        await this.host.json(this.mapArguments(volume));
        writeFileSync(join(this.mountPointOf(volume)!, 'name'), volume.name);
        await this.host.json(['unmap', volume.name]);
      }
    }
    this.theirs = await this.neighbor.createVolume(VOLUME_NAMES[VOLUMES]!);
    await this.replaceForeign(this.theirs, true);
  }

  async step(): Promise<void> {
    const { prng, counts } = this;
    if (prng.chance(0.3)) {
      if (this.containers.length === MAX_CONTAINERS)
        await this.containers.splice(prng.below(MAX_CONTAINERS), 1)[0]!.end();
      this.containers.push(await this.host.startContainer());
      counts.namespaces++;
    }
    if (prng.chance(0.25) && (await this.host.killHelper(this.pick()))) counts.killsAtRest++;
    if (prng.chance(0.2)) await this.replaceForeign(this.pick(), false);
    const volume = this.pick();
    const [wantsMap, wantsKill] = [prng.chance(this.mapped.has(volume) ? 0.25 : 0.85), prng.chance(0.2)];
    if (wantsMap) await this.map(volume, wantsKill);
    else await this.unmap(volume, wantsKill, prng.chance(0.25));
    await this.checkKernel();
  }

  /** The namespaces still exist, so nothing may depend on their end. */
  async finish(): Promise<void> {
    for (const volume of this.volumes) await this.host.json(['unmap', volume.name]);
    this.mapped.clear();
    await this.checkKernel();
    await this.expectSoon(() => this.host.leftovers().map((each) => `${each} is left`));
  }

  private async map(volume: MarkedVolume, wantsKill: boolean): Promise<void> {
    this.counts.maps++;
    const args = this.mapArguments(volume);
    if (wantsKill) {
      await this.killDuring(volume, this.host.cli(args));
      if (this.prng.chance(0.5)) return this.unmap(volume, false, false);
    }
    const { device, driver } = await this.host.json<{ device: string; driver: string }>(args);
    if (driver === 'nbd') this.counts.nbdMaps++;
    this.mapped.set(volume, device);
    const path = this.mountPointOf(volume);
    const found = path === null ? await this.host.markOn(device) : readFileSync(join(path, 'name'), 'utf8');
    if (found !== volume.name) this.problems.push(`${device} of ${volume.name} has the data of '${found}'`);
  }

  private async unmap(volume: MarkedVolume, wantsKill: boolean, leavesRecord: boolean): Promise<void> {
    this.counts.unmaps++;
    const [path, device] = [join(this.host.directory, volume.id), this.mapped.get(volume)];
    const record = leavesRecord && device !== undefined && existsSync(path) ? readFileSync(path) : null;
    // A command may fail if its helper is killed, but its repetition must not.
    if (wantsKill) await this.killDuring(volume, this.host.cli(['unmap', volume.name]));
    await this.host.json(['unmap', volume.name]);
    this.mapped.delete(volume);
    if (record === null) return;
    // The state after a helper has died, and an operator has removed its device.
    writeFileSync(path, record);
    this.counts.staleRecords++;
    await this.replaceForeign(volume, device!.includes('nbd'));
    // The kernel gives the neighbor its previous NBD number again, so the record moves instead.
    if (device!.includes('nbd')) this.host.editRecord(volume, { device: this.theirDevice });
    if (device!.includes('nbd') || this.foreign.some((each) => each.device === device))
      this.counts.staleNumbersReused++;
  }

  /** Kills the helper soon after the command has started one, or has made the present one fork. */
  private async killDuring(volume: MarkedVolume, command: Promise<unknown>): Promise<void> {
    const [before, delayMs] = [this.host.helpers(volume), this.prng.below(KILL_WITHIN_MS)];
    let hasEnded = false;
    const ended = Promise.allSettled([command]).then(() => (hasEnded = true));
    while (!hasEnded && this.host.helpers(volume).every((pid) => before.includes(pid))) await sleep(5);
    await sleep(delayMs);
    if (!hasEnded && (await this.host.killHelper(volume))) this.counts.killsInCommands++;
    await ended;
  }

  private async replaceForeign(namesake: MarkedVolume, isMapping: boolean): Promise<void> {
    this.counts.foreignDevices++;
    if (isMapping) {
      await this.neighbor.json(['unmap', this.theirs.name]);
      this.theirDevice = (await this.neighbor.json(['map', this.theirs.name])).device;
      return;
    }
    this.foreign.push(await this.host.attachForeign(namesake));
    // The first one stays for the whole run.
    if (this.foreign.length > MAX_FOREIGN_DEVICES) await this.foreign.splice(1, 1)[0]!.detach();
  }

  private async checkKernel(): Promise<void> {
    await this.expectSoon(() =>
      this.volumes.flatMap((volume) => {
        const [found, expected] = [this.host.devicesOf(volume).join(), this.mapped.get(volume) ?? ''];
        return found === expected ? [] : [`${volume.name} has the devices [${found}], not [${expected}]`];
      }),
    );
    for (const { device, isIntact } of this.foreign)
      if (!isIntact()) this.problems.push(`the foreign ${device} was detached`);
    if ((await this.neighbor.markOn(this.theirDevice)) !== this.theirs.name)
      this.problems.push(`the neighbor's ${this.theirDevice} was detached`);
  }

  /** The kernel removes a device at its last close, which may be that of a program that only lists devices. */
  private async expectSoon(problems: () => string[]): Promise<void> {
    await eventually('the kernel is as expected', () => problems().length === 0, 20_000).catch(() =>
      this.problems.push(...problems()),
    );
  }

  private pick(): MarkedVolume {
    return this.volumes[this.prng.below(VOLUMES)]!;
  }

  private mountPointOf(volume: MarkedVolume): string | null {
    return this.volumes.indexOf(volume) < this.mountedVolumes ? join(this.host.home, volume.name) : null;
  }

  private mapArguments(volume: MarkedVolume): string[] {
    const path = this.mountPointOf(volume);
    return ['map', volume.name, ...(path === null ? [] : ['--mount', path])];
  }
}
