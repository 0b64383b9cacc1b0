/** Volumes whose I/O stalls at the owner leave link credit for the others. */
import { afterEach, expect, it } from 'vitest';
import { ArchipelagoError, EMPTY } from '../../../src/base/index.ts';
import type { Limits } from '../../../src/net/index.ts';
import { VolumeIo } from '../../../src/volume/device.ts';
import { DATA_LINK_LIMITS } from '../../../src/volume/forwarding/credit.ts';
import { RemoteVolume, type RemoteVolumeOptions } from '../../../src/volume/forwarding/remote-volume.ts';
import { SentSequences } from '../../../src/volume/forwarding/sequences.ts';
import { DONE, IO, ioCodec } from '../../../src/volume/forwarding/wire.ts';
import { introduce, linkBetween, startMember, stopAll, until } from '../../net/hosts.ts';

afterEach(stopAll);

class Read extends VolumeIo {
  isDone = false;

  override done(): void {
    this.isDone = true;
  }
}

/** The owner never responds to a read at this offset. */
const STALLED_OFFSET = 4096;

async function openVolumes(count: number, limits: Partial<Limits>) {
  const sender = await startMember({ traffic: ['bulk'], limits: DATA_LINK_LIMITS });
  const owner = await startMember({ traffic: ['bulk'], limits });
  introduce([sender, owner]);
  const refusal = new ArchipelagoError('io-error', 'planted');
  owner.host.handle('bulk', {
    message() {},
    request(_link, type, metadata, _payload, responder) {
      if (type !== IO) responder.reply(DONE, EMPTY);
      else if (ioCodec.decode(metadata).offset !== STALLED_OFFSET) responder.fail(refusal);
    },
  });
  const link = linkBetween(sender, owner);
  await link.waitUp(20_000);
  const volumes = Array.from({ length: count }, (_, volume) => {
    const options = {
      link,
      volume,
      epoch: 1,
      session: volume,
      clients: 1,
      sequences: new SentSequences(1),
      ended() {},
    };
    return new RemoteVolume(options as unknown as RemoteVolumeOptions);
  });
  for (const volume of volumes) await volume.open();
  return { link, volumes };
}

it.each<{ name: string; limits: Partial<Limits>; bytes: number; count: number; expected: number[] }>([
  { name: 'requests', limits: DATA_LINK_LIMITS, bytes: 512, count: 600, expected: [600, 424, 32] },
  { name: 'bytes', limits: DATA_LINK_LIMITS, bytes: 512 << 10, count: 100, expected: [100, 44, 2] },
])('divides $name between stalled volumes, and sends the rest later', async ({ limits, bytes, count, expected }) => {
  const { link, volumes } = await openVolumes(expected.length, limits);
  // The second round shows that the first has returned its credit.
  for (let round = 0; round < 2; round++) {
    const reads: Read[] = [];
    // No response can arrive during this synchronous code.
    const sent = volumes.map((volume) => {
      const before = link.outstandingRequests;
      for (let place = 0; place < count; place++) {
        reads.push(Object.assign(new Read(), { length: bytes }));
        volume.submit(reads.at(-1)!);
      }
      return link.outstandingRequests - before;
    });
    expect(sent).toEqual(expected);
    await until('all reads have ended', () => reads.every(({ isDone }) => isDone), 60_000);
  }
});

it('resumes a volume whose share has stalled, once other volumes return shared credit', async () => {
  const { link, volumes } = await openVolumes(2, DATA_LINK_LIMITS);
  const submit = (volume: number, offset = 0) => {
    const read = Object.assign(new Read(), { offset, length: 1 << 20 });
    volumes[volume]!.submit(read);
    return read;
  };
  submit(0, STALLED_OFFSET);
  for (let count = 0; count < 71; count++) submit(1);
  const held = submit(0);
  expect(link.outstandingRequests).toBe(72);
  await until('only the stalled read is in flight', () => link.outstandingRequests === 1, 60_000);
  expect(held.isDone).toBe(true);
});
