/** Finds out whether the guard of `writers/rule.ts` protects a volume's writer, which only the writer's node knows. */
import type { WriterRecord } from '../../mapper/index.ts';
import type { VolumeContext } from '../context.ts';
import type { Volume } from '../volume.ts';
import { DONE, PRESENCE, presenceCodec, presenceReplyCodec } from './wire.ts';

/** Short, because the node's lease is checked only between calls. */
const CALL_TIMEOUT_MS = 250;

export async function isProtected(context: VolumeContext, volume: Volume, writer: WriterRecord): Promise<boolean> {
  const { node, client } = writer;
  const { id } = volume.record;
  if (volume.changeRefusal(node) !== null) return false;
  if (node === context.node) return context.clients?.isProtected(id, client) ?? false;
  const link = context.linkTo(node);
  if (link === null || context.hasLease?.(node) === false) return false;
  const release = link.hold();
  try {
    await link.waitUp(CALL_TIMEOUT_MS);
    const message = presenceCodec.encode({ volume: id, client });
    const reply = await link.call(PRESENCE, message, null, { timeoutMs: CALL_TIMEOUT_MS });
    return reply.status !== DONE || presenceReplyCodec.decode(reply.metadata).isProtected;
  } catch {
    // A node with a lease may be restarting, and its guest waits for that.
    return true;
  } finally {
    release();
  }
}
