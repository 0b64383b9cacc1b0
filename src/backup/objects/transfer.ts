/** Connects a backup or a restore of objects to its job on the node, and to that job's process. */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { ArchipelagoError, pause } from '../../base/index.ts';
import { type Caller, Channel, LinePort, type MemoryPort } from '../../rpc/index.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import type { ClusterContext } from '../context.ts';
import { BACKUP_METHODS, RESTORE_METHODS, TRANSFER_PROTOCOL } from './protocol.ts';

const PEER = { name: 'the object transfer process of the node', methods: { ...BACKUP_METHODS, ...RESTORE_METHODS } };
/** How long the node may take to record the end of the job. */
const END_MS = 5000;

export interface ObjectContext extends ClusterContext {
  /** A simulation has no sockets. */
  connectObjects?(socket: string): Promise<MemoryPort>;
}

export interface TransferContext extends ClusterContext {
  readonly clusterId: string;
  readonly call: Caller<typeof PEER.methods>;
}

/** Returns null for the backup of a cluster without objects. */
export async function inTransfer<Result>(
  direction: 'backup' | 'restore',
  context: ObjectContext,
  work: (context: TransferContext) => Promise<Result>,
): Promise<Result | null> {
  const { client, clock, target, chunks = new ChunkIndex(target), connectObjects = connect } = context;
  const session = await client.open('beginObjectTransfer', { body: { direction } });
  const { socket, clusterId, protocol } = session.value;
  const signal = AbortSignal.any([context.signal, session.lost]);
  try {
    if (socket === null) return null;
    if (protocol !== TRANSFER_PROTOCOL)
      throw new ArchipelagoError('unsupported-version', 'the node transfers objects with another protocol version', {
        hint: 'use the command of the version that the node runs',
      });
    const port = await connectObjects(socket);
    const { request } = new Channel(port, {}, PEER, clock);
    const close = () => port.close();
    signal.addEventListener('abort', close);
    const result = await work({ ...context, chunks, signal, clusterId, call: request }).finally(close);
    await pause(clock, END_MS, signal);
    return result;
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  } finally {
    session.close();
  }
}

async function connect(path: string): Promise<MemoryPort> {
  const socket = createConnection(path);
  await once(socket, 'connect').catch((error: unknown) => {
    throw ArchipelagoError.from(error, `connecting to ${PEER.name}`);
  });
  return new LinePort(socket);
}
