/** The reasons for which a control process exits without a drain. Its data process exits with it. */

import type { ArchipelagoError, Log, PinnedDirectory } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { markRemoved, removedError } from '../../daemon/start-checks.ts';

interface ExitingNode {
  readonly config: NodeConfig;
  readonly home: PinnedDirectory;
  readonly log: Log;
}

/** A removed node must serve nothing, and no peer would accept a handover. */
export function exitRemoved({ config, home, log }: ExitingNode, reportedBy: string): never {
  if (home.problem === null) markRemoved(config);
  const { message, hint } = removedError(config.name, config.dataDirectory);
  log.error({ toldBy: reportedBy, hint }, `stopping: ${message}`);
  process.exit(1);
}

/** After a permanent refusal, this node may have lost Raft state, or is incompatible with the others. */
export function exitRefused({ config, home, log }: ExitingNode, { code, message, hint }: ArchipelagoError): never {
  if (code === 'removed' && home.problem === null) markRemoved(config);
  log.error({ code, hint }, `stopping: ${message}`);
  process.exit(1);
}
