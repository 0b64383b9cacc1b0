import { sleep } from '../../wait.ts';
import { command } from '../commands.ts';
import { Guest, withGuest } from '../guest.ts';
import type { Volume } from '../model.ts';
import type { Operator } from '../operator.ts';
import { pick } from '../random.ts';

const IO_INTERVAL_MS = 150;
const MAX_READS = 100;

/** Runs `work` when the fault begins, while a guest at the exposed node reads, and a guest at another node writes. */
export async function underIo(operator: Operator, volume: Volume, work: () => Promise<unknown>): Promise<void> {
  const setWriters = (writers: 'one' | 'many') =>
    command(operator, volume, 'setVolumeWriters', { name: volume.name, body: { writers } });
  await setWriters('many');
  const reader = await Guest.attach(operator, volume, operator.exposedNode());
  // The volume stays at the node of its first writer.
  await reader.write();
  await operator.awaitFault();
  let isOver = false;
  // A read does not wait for the previous one, so that a node also receives reads just after it has resumed.
  const keepReading = async (left: number): Promise<unknown> =>
    isOver || left === 0 || Promise.all([reader.read(), sleep(IO_INTERVAL_MS).then(() => keepReading(left - 1))]);
  const keepWriting = async (writer: Guest) => {
    while ((await writer.write()) && !isOver) await sleep(IO_INTERVAL_MS);
    return isOver;
  };
  const others = operator.healthyNodes().filter((node) => node !== reader.node);
  await Promise.all([
    work().finally(() => {
      isOver = true;
    }),
    keepReading(MAX_READS),
    withGuest(operator, volume, keepWriting, pick(operator.prng, others)),
  ]);
  await reader.detach();
  await setWriters('one');
}
