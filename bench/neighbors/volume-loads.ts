/** The requests of the noisy guest. Its disk has a million blocks, as one of 4 TiB has with the default block size. */
import type { AdminClient } from '../../src/api/client/client.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { withNbd, writeAll } from '../support/nbd.ts';
import type { Operation } from './object-loads.ts';

const BLOCK_BYTES = 64 << 10;
const REQUEST_BYTES = 256 << 20;
const REQUESTS_PER_DISK = 256;

export class NoisyDisks {
  private readonly admin: AdminClient;
  private readonly uriOf: (volume: string) => string;
  private readonly clients: Promise<NbdClient>[] = [];
  private clones = 0;

  constructor(admin: AdminClient, uriOf: (volume: string) => string) {
    this.admin = admin;
    this.uriOf = uriOf;
  }

  /** Half of the blocks alternate with holes at the start of the image, and the others are spread over all of it. */
  async createImage(blocks: number): Promise<void> {
    const { admin } = this;
    const size = REQUESTS_PER_DISK * REQUEST_BYTES;
    await admin.request('createVolume', { body: { name: 'image', size, blockSize: BLOCK_BYTES } });
    await admin.request('snapshotVolume', { name: 'image', body: { name: 'image@empty' } });
    const stride = Math.floor(size / BLOCK_BYTES / blocks);
    const offsets = Array.from({ length: blocks }, (_, at) => at * BLOCK_BYTES * (at % 2 === 0 ? 1 : stride));
    await withNbd(this.uriOf('image'), (client) => writeAll(client, offsets, 4096));
    await admin.request('snapshotVolume', { name: 'image', body: { name: 'image@full' } });
  }

  openClone(): Promise<NbdClient> {
    const name = `clone${this.clones++}`;
    const cloned = this.admin.request('cloneSnapshot', { name: 'image@full', body: { name } });
    const client = cloned.then(() => NbdClient.connect(this.uriOf(name)));
    this.clients.push(client);
    return client;
  }

  /** Each pass over the disk has a new clone, which is opened during the pass before it. */
  async erase(command: 'trim' | 'zero'): Promise<Operation> {
    const clones = [this.openClone()];
    await clones[0];
    return async (place) => {
      const pass = Math.floor(place / REQUESTS_PER_DISK);
      clones[pass + 1] ??= this.openClone();
      await (await clones[pass]!)[command]((place % REQUESTS_PER_DISK) * REQUEST_BYTES, REQUEST_BYTES);
    };
  }

  diff(): Promise<unknown> {
    return this.admin.request('diffVolume', { name: 'image@empty', query: { to: 'image@full' } });
  }

  async closeClones(): Promise<void> {
    for (const client of this.clients.splice(0)) await (await client).close();
  }
}

export const VOLUME_LOADS: Record<string, (disks: NoisyDisks) => Promise<Operation>> = {
  'volume/discard': (disks) => disks.erase('trim'),
  'volume/zero': (disks) => disks.erase('zero'),
  async 'volume/status'(disks) {
    const client = await disks.openClone();
    return () => client.extents(0, client.sizeBytes);
  },
  'volume/diff': async (disks) => () => disks.diff(),
};
