/** A volume that a failback has replaced keeps its data, and refuses writers. */
import { SECTOR_BYTES } from '../../../../src/base/index.ts';
import { type Device, IO_WRITE } from '../../../../src/volume/index.ts';
import { submit } from '../../ownership/io.ts';
import { compare } from './checks.ts';
import { readImage } from './images.ts';
import type { Site, Volume } from './sites.ts';

export async function checkReplaced(site: Site, { id, image }: Volume): Promise<void> {
  const { name, sizeBytes } = site.registry.byId(id)!;
  const { data, admin } = site.anyNode();
  const withClient = async <Result>(address: string, work: (device: Device) => Promise<Result>) => {
    const device = await data.devices.attach(address);
    return work(device).finally(() => device.close());
  };
  const write = (device: Device) => submit(device, IO_WRITE, 0, new Uint8Array(SECTOR_BYTES).fill(1));
  const attempts = {
    'a write by its id': () => withClient(`id:${id}`, write),
    'a write by its name': () => withClient(name, write),
    'a resize': () => admin.request('resizeVolume', { name, body: { size: 2 * sizeBytes } }),
  };
  site.count('replaced volume');
  for (const [what, attempt] of Object.entries(attempts)) {
    const refusal = await site.succeed(attempt().then(() => '', String));
    if (!refusal.includes('replaced it')) site.violate('never-older', `${name} does not refuse ${what}: ${refusal}`);
  }
  compare(site, name, await site.succeed(withClient(name, readImage)), image);
}
