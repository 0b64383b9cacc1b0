/**
 * The part of mappings.long.test.ts that runs in a guest with the `nbd` module. It calls the code behind the CLI,
 * because each start of Node would take seconds there.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ending } from '../../../chaos/process/ending.ts';
import { MappedHost, type MarkedVolume, type VolumeService } from '../../../chaos/process/mapped-host.ts';
import { mapAtRandom } from '../../../chaos/process/soaks/mappings.ts';
import { eventually } from '../../../chaos/process/wait.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { systemClock as clock } from '../../../src/daemon/clock.ts';
import { openHostDevices } from '../../../src/integrations/host-device/host-devices.ts';

export interface GuestPlan {
  readonly volumes: readonly MarkedVolume[];
  /** The NBD address of the node. */
  readonly server: string;
  readonly clusterId: string;
  /** The node's open of the first volume. */
  readonly opening: number;
  /** The root of the previous release. */
  readonly released: string;
  readonly minutes: number;
  readonly seed: number;
}

const plan = JSON.parse(readFileSync(process.argv[2]!, 'utf8')) as GuestPlan;
const find = (wanted: string) => plan.volumes.find(({ id, name }) => [name, `id:${id}`].includes(wanted))!;
/** The guest cannot reach the admin socket, and mapping only asks for the volume's URI. */
const api = (async (_: 'volumeUri', { name }: { name: string }) => ({
  uri: `nbd://${plan.server}/${name}`,
  clusterId: plan.clusterId,
})) as unknown as AdminRequest;

const service: VolumeService = {
  home: mkdtempSync('/run/host-'),
  createVolume: async (name) => find(name),
  run(directory, [command, name]) {
    const [devices, volume] = [openHostDevices({ api, clock, directory }), find(name!)];
    const done = command === 'map' ? devices.attach({ ...volume, readOnly: false }) : devices.detach(volume.id);
    return done.then(
      (value) => ({ status: 0, stdout: JSON.stringify(value ?? null), stderr: '' }),
      (error: Error) => ({ status: 1, stdout: '', stderr: error.message }),
    );
  },
};

/** Each version adopts and unmaps the other's device, which is tied to an open that a plain `map` does not name. */
async function mixVersions(host: MappedHost): Promise<void> {
  const volume = await host.createVolume(plan.volumes[0]!.name);
  const options = { api, clock, directory: host.directory };
  const module = await import(join(plan.released, 'src/integrations/host-device/host-devices.ts'));
  const [released, current] = [(module.openHostDevices as typeof openHostDevices)(options), openHostDevices(options)];
  const request = { ...volume, readOnly: false };
  for (const [first, last] of [
    [released, current],
    [current, released],
  ] as const) {
    for (const state of ['running', 'dead', 'adopted']) {
      const { device } = await first.attach({ ...request, opening: plan.opening });
      if (state !== 'running') await host.killHelper(volume);
      if (state === 'adopted') assert.equal((await current.attach(request)).device, device);
      const listed = (await last.list()).map((each) => [each.device, each.kept]);
      assert.deepEqual(listed, [[device, state !== 'dead']]);
      assert.equal(await host.markOn(device), volume.name);
      await last.detach(volume.id);
      await eventually(`nothing is left of a helper that was ${state}`, () => host.leftovers().length === 0);
    }
  }
}

const { add: atEnd } = new Ending();
await mixVersions(new MappedHost(atEnd, service, 'mixed'));
const options = { ...plan, atEnd, note: console.log, signal: new AbortController().signal };
console.log(JSON.stringify(await mapAtRandom(service, 0, options)));
// The containers end with the guest.
process.exit();
