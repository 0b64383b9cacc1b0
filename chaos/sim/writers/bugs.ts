/** The planted bugs of the `writers` scenario. */
import { decodeHeader, encodeHeader } from '../../../src/mapper/core/header.ts';
import type { ClientTable } from '../../../src/services/nbd-clients/client-table.ts';
import { IO_ZERO } from '../../../src/volume/device.ts';
import type { IoMessage } from '../../../src/volume/forwarding/wire.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import type { WriterGate } from '../../../src/volume/writers/gate.ts';
import { NO_CLIENT } from '../../../src/volume/writers/rule.ts';
import { type BugTarget, watchServed, wrap } from '../ownership/bugs/bug.ts';
import type { PlantedBug } from '../scenario.ts';

export interface WritersBug extends PlantedBug {
  /** Called at each start of a data process. */
  plant(target: BugTarget, table: ClientTable): void;
}

/** `WriterGate` with its private members. */
interface GateInside extends Pick<WriterGate, 'admits' | 'serve'> {
  admitted: number;
  lastFlush: number;
  otherFlush: number;
}

/** Returns a `plant` that changes each ownership. */
function inOwnership(change: (gate: GateInside, served: ServedVolume) => void): WritersBug['plant'] {
  return (target) => watchServed(target, (served, volume) => change(volume.ownership?.gate as never, served));
}

export const WRITERS_BUGS: readonly WritersBug[] = [
  {
    name: 'term-not-synced',
    mistake: 'The owner admits the changes of a new writer before its term is durable.',
    seed: 38,
    caughtBy: 'refusals',
    plant: inOwnership((_, served) =>
      wrap(served, 'recordWriter', (recordWriter) => (writer) => {
        const { map } = served;
        wrap(map, 'recordEvenWhenFull', (record) => async (change) => {
          map.recordEvenWhenFull = record;
          await record(change);
          wrap(map, 'flush', (flush) => async () => {
            map.flush = flush;
          });
        });
        return recordWriter(writer);
      }),
    ),
  },
  {
    name: 'new-owner-assumes-no-tickets',
    mistake: "A new owner admits the writer's changes in the old term, for which tickets may be out.",
    seed: 55,
    caughtBy: 'one-writer',
    plant: inOwnership((gate, { map }) => {
      gate.admitted = map.writer?.client ?? NO_CLIENT;
    }),
  },
  {
    name: 'forwarded-changes-unchecked',
    mistake: 'The owner applies the one-writer rule only to the clients of its own node.',
    seed: 1,
    caughtBy: 'one-writer',
    plant({ volumes }) {
      const sessions = volumes.sessions as unknown as {
        forwarded(link: unknown, message: IoMessage, ...rest: unknown[]): void;
      };
      wrap(sessions, 'forwarded', (forwarded) => (link, message, ...rest) => {
        forwarded(link, { ...message, client: message.sequence === 0 ? message.client : NO_CLIENT }, ...rest);
      });
    },
  },
  {
    name: 'zeroing-unchecked',
    mistake: 'The owner admits trims and zeroing from any client.',
    seed: 1,
    caughtBy: 'one-writer',
    plant: inOwnership((gate) =>
      wrap(gate, 'admits', (admits) => (kind, client) => kind === IO_ZERO || admits(kind, client)),
    ),
  },
  {
    name: 'ticket-ignores-changes-in-flight',
    mistake: "A client's first request does not wait for the changes that the owner has already admitted.",
    seed: 8,
    caughtBy: 'one-writer',
    plant: inOwnership((gate) =>
      wrap(gate, 'serve', (serve) => async (request, node) => ({ ...(await serve(request, node)), isChanging: false })),
    ),
  },
  {
    name: 'ticket-not-saved',
    mistake: 'The node responds to a first read before it has saved the ticket.',
    seed: 18,
    caughtBy: 'one-writer',
    plant: (_, table) =>
      wrap(table, 'connect', (connect) => (volume, details) => {
        const connection = connect(volume, details);
        wrap(connection, 'save', (save) => async () => void save());
        return connection;
      }),
  },
  {
    name: 'checkpoint-drops-writer',
    mistake: 'The header of a checkpoint lacks the term and its writer.',
    seed: 29,
    caughtBy: 'refusals',
    plant: (target) =>
      watchServed(target, ({ map, epoch }, { record: { id, reverted } }) =>
        wrap(map.store, 'writeHeader', (writeHeader) => (bytes, after) => {
          const log = reverted?.logId ?? id;
          const { writer: _, ...header } = decodeHeader(bytes, log).header;
          return writeHeader(encodeHeader(log, epoch, header), after);
        }),
      ),
  },
  {
    name: 'new-owner-assumes-no-mark',
    mistake: "A new owner ignores that its predecessor may have served the last flush of a migration's source.",
    seed: 71,
    caughtBy: 'refusals',
    plant: inOwnership((gate) => Object.assign(gate, { lastFlush: 0, otherFlush: 0 })),
  },
];
