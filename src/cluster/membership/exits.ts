/** The reasons for which a control process exits without a drain. Its data process exits with it. */

import type { ArchipelagoError, Log } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { markRemoved } from '../../daemon/start-checks.ts';

interface ExitingNode {
  readonly config: NodeConfig;
  readonly log: Log;
}

/** A removed node must serve nothing, and no peer would accept a handover. */
export function exitRemoved({ config, log }: ExitingNode, reportedBy: string): never {
  const { message, hint } = markRemoved(config);
  log.error({ toldBy: reportedBy, hint }, `stopping: ${message}`);
  process.exit(1);
}

/** After a permanent refusal, this node may have lost Raft state, or is incompatible with the others. */
export function exitRefused({ config, log }: ExitingNode, { code, message, hint }: ArchipelagoError): never {
  if (code === 'removed') markRemoved(config);
  log.error({ code, hint }, `stopping: ${message}`);
  process.exit(1);
}
