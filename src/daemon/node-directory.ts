/** Pins the Raft directory of a node. It is displaced whenever the node's directory is, and may have its own mount. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ArchipelagoError, type Log, PinnedDirectory } from '../base/index.ts';
import { systemClock } from './clock.ts';
import type { NodeConfig } from './config.ts';

const DATABASE = 'log';

/** Only the control process creates the directory, and reports its state. */
export async function pinNodeDirectory(
  { raftDirectory }: NodeConfig,
  control?: { log: Log },
): Promise<PinnedDirectory> {
  const log = control?.log;
  const onRemounted = () => {
    log?.error({ directory: raftDirectory }, "stopping: the node's directory has a new mount; start the node again");
    process.exit(1);
  };
  try {
    if (control) await mkdir(join(raftDirectory, DATABASE), { recursive: true });
    const options = { landmark: DATABASE, isRemote: true, clock: systemClock, log, onRemounted };
    return await PinnedDirectory.open(raftDirectory, options);
  } catch (error) {
    throw ArchipelagoError.from(error, `opening ${raftDirectory}`);
  }
}
