/** The text about the write log that an upgrade starts. */
import type { Output } from '../admin.ts';

/** Returns sentences. */
export function describeWriteLog(
  { writeLog }: Pick<Output<'upgradePlan'>, 'writeLog'>,
  formatSize: (bytes: number) => string,
): string[] {
  if (writeLog === undefined) return [];
  const { pool, maxBytesPerNode, disabledBy } = writeLog;
  const space =
    maxBytesPerNode === 0
      ? 'This node has disabled it. Other nodes take up to half of the free space of that pool.'
      : `It takes up to ${formatSize(maxBytesPerNode)} per node before replication, and in all at most half of the ` +
        "pool's free space.";
  return [
    `From feature level 8, a write log in the pool '${pool}' acknowledges writes of up to 32 KiB.`,
    'That pool then receives each logged byte, before it is also written to its block.',
    space,
    `To disable it, set \`${disabledBy}\` in the node.toml of each node, and restart the node.`,
  ];
}
