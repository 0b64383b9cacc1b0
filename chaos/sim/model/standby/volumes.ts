/** What guests and operators do to the volumes of a site. */
import { PAGE_BYTES } from '../../../../src/backup/layers/format.ts';
import { EMPTY, SECTOR_BYTES, type VolumeId } from '../../../../src/base/index.ts';
import { IO_FLUSH, IO_WRITE, IO_ZERO } from '../../../../src/volume/index.ts';
import { submit } from '../../ownership/io.ts';
import { withDevice } from '../checks.ts';
import { CHUNK_BYTES, emptyImage, resized, SIZES, sectorsOf, store, windowsOf } from './images.ts';
import type { Site, Volume } from './sites.ts';

export const COVERED = { site: 'mirror' };
export const MAX_VOLUMES = 4;
const GROUPS = ['db', 'db', 'db', 'web', null];
const LENGTHS = [...Array<number>(8).fill(PAGE_BYTES), SECTOR_BYTES, 3 * PAGE_BYTES, 9 * PAGE_BYTES, CHUNK_BYTES];

export function addVolume(site: Site, id: VolumeId, image: Volume['image']): Volume {
  const { name, labels } = site.registry.byId(id)!;
  const coveredSinceMs = 'site' in labels ? site.pair.nowMs : Infinity;
  site.volumes.set(id, { id, name, labels, image, coveredSinceMs });
  return site.volumes.get(id)!;
}

/** Most volumes start full, because only then their changes go into layers. */
export async function create(site: Site): Promise<void> {
  if (site.volumes.size >= MAX_VOLUMES) return;
  await createAs(site, { name: `v${site.uniqueNumber()}`, size: site.pick(SIZES)!, vm: site.pick(GROUPS) });
}

/** `share` is the chance of each window to be written. */
export async function createAs(
  site: Site,
  { name, size, vm, share = 0.85 }: { name: string; size: number; vm?: string | null | undefined; share?: number },
): Promise<void> {
  const body = {
    name,
    size,
    blockSize: site.pick([1, 4, 64])! * CHUNK_BYTES,
    labels: { ...COVERED, ...(vm && { vm }) },
  };
  site.note('create', JSON.stringify(body));
  await site.change(async () => {
    const { id } = await site.succeed(site.anyNode().admin.request('createVolume', { body }));
    site.remark(`id ${id}`);
    const volume = addVolume(site, Number(id) as VolumeId, emptyImage(size));
    const windows = windowsOf(volume.image).filter(() => site.random.chance(share));
    const value = site.uniqueNumber();
    await apply(
      site,
      volume,
      windows.map(({ offset, bytes }) => ({ offset, data: sectorsOf(value, offset, bytes.length) })),
    );
  });
}

interface Write {
  readonly offset: number;
  readonly data: Buffer;
  readonly isDiscard?: boolean;
}

async function apply(site: Site, volume: Volume, writes: readonly Write[]): Promise<void> {
  const image = resized(volume.image, volume.image.sizeBytes);
  const writing = withDevice(site.anyNode(), volume, async (device) => {
    for (const { offset, data, isDiscard } of writes) {
      store(image, offset, data);
      await submit(device, isDiscard ? IO_ZERO : IO_WRITE, offset, new Uint8Array(data));
    }
    await submit(device, IO_FLUSH, 0, EMPTY);
  });
  await site.succeed(writing);
  site.count('acknowledged write');
  volume.image = image;
}

function drawWrite(site: Site, { image }: Volume): Write {
  const { offset: windowOffset, bytes } = site.pick(windowsOf(image))!;
  const wantedBytes = site.pick(LENGTHS)!;
  const alignment = wantedBytes === CHUNK_BYTES ? CHUNK_BYTES : Math.min(wantedBytes, PAGE_BYTES);
  const start = alignment * site.random.below(Math.ceil(bytes.length / alignment));
  const [offset, present] = [windowOffset + start, bytes.subarray(start, start + wantedBytes)];
  const draw = site.random.unit();
  if (draw < 0.15) return { offset, data: Buffer.alloc(present.length), isDiscard: true };
  return { offset, data: draw < 0.25 ? present : sectorsOf(site.uniqueNumber(), offset, present.length) };
}

/** Scatters a few writes and discards over most volumes. Some writes repeat the present data. */
export async function write(site: Site): Promise<void> {
  for (const volume of [...site.volumes.values()].filter(() => site.random.chance(0.8))) {
    const writes = Array.from({ length: 1 + site.random.below(2) }, () => drawWrite(site, volume));
    const texts = writes.map(({ offset, data }) => `${data.readUInt32LE(0)} to ${offset}+${data.length}`);
    site.note('write', `${volume.name}: ${texts.join(', ')}`);
    await site.change(() => apply(site, volume, writes));
  }
}

export async function resize(site: Site): Promise<void> {
  const [volume, size] = [site.pick(site.volumes.values()), site.pick(SIZES)!];
  if (volume === undefined || size === volume.image.sizeBytes) return;
  site.note(size > volume.image.sizeBytes ? 'grow' : 'shrink', `${volume.name} to ${size}`);
  await site.change(async () => {
    const body = { size, shrink: true, force: false, permanent: true };
    await site.succeed(site.anyNode().admin.request('resizeVolume', { name: volume.name, body }));
    volume.image = resized(volume.image, size);
  });
}

export async function rename(site: Site): Promise<void> {
  const [volume, name] = [site.pick(site.volumes.values()), `v${site.uniqueNumber()}`];
  if (volume === undefined) return;
  site.note('rename', `${volume.name} to ${name}`);
  await site.succeed(site.anyNode().admin.request('renameVolume', { name: volume.name, body: { name } }));
  volume.name = name;
}

/** Moves a volume to another group, into the schedule, or out of it. */
export async function label(site: Site): Promise<void> {
  const volume = site.pick(site.volumes.values());
  if (volume === undefined) return;
  const leaves = 'site' in volume.labels && site.coveredVolumes.length > 1 && site.random.chance(0.3);
  const body = leaves ? { site: null } : { ...COVERED, vm: site.pick(GROUPS) ?? null };
  site.note(leaves ? 'volume leaves the schedule' : 'label', `${volume.name} ${JSON.stringify(body)}`);
  if (leaves) volume.coveredSinceMs = Infinity;
  await site.succeed(site.anyNode().admin.request('labelVolume', { name: volume.name, body }));
  volume.labels = site.registry.byId(volume.id)!.labels;
  if (!leaves) volume.coveredSinceMs = Math.min(volume.coveredSinceMs, site.pair.nowMs);
}

export async function removeDisk(site: Site, id: VolumeId): Promise<void> {
  const query = { ifExists: false, permanent: true };
  await site.succeed(site.anyNode().admin.request('removeVolume', { name: `id:${id}`, query }));
}

export async function remove(site: Site, volume: Volume): Promise<void> {
  site.note('remove', volume.name);
  volume.coveredSinceMs = Infinity;
  await site.change(() => removeDisk(site, volume.id));
  site.volumes.delete(volume.id);
}
