/** The long work of a request, in steps that other accounts can pass. See `AccountScheduler`. */
import type { Resource } from '../auth/authorize.ts';
import { confirmAuthorized, type ObjectCore, type RequestContext } from './context.ts';

export interface ChargedRequest {
  readonly core: Pick<ObjectCore, 'scheduler'>;
  readonly resource: Pick<Resource, 'account'>;
}

/** Must precede expensive work that follows other I/O than an index call, such as the parsing of a body. */
export const takeTurn = ({ core, resource }: ChargedRequest) => core.scheduler?.turns.next(resource.account);

/** Calls `readPage` until it returns false. Only a few listings of an account hold more than one page in memory. */
export async function readPages({ core, resource }: ChargedRequest, readPage: () => Promise<boolean>): Promise<void> {
  if (!(await readPage())) return;
  const readRest = async () => {
    while (await readPage());
  };
  await (core.scheduler?.runLong('longListing', resource.account, readRest) ?? readRest());
}

/** A request with more targets than this waits for the account's earlier ones, and is then authorized again. */
const MAX_UNQUEUED_TARGETS = 16;

export function runBulkChange<Result>(context: RequestContext, targets: number, change: () => Promise<Result>) {
  const { scheduler } = context.core;
  if (scheduler === undefined || targets <= MAX_UNQUEUED_TARGETS) return change();
  return scheduler.runLong('longChange', context.resource.account, () => confirmAuthorized(context).then(change));
}

/** For the source of a copy, whose rate no client connection limits. */
export function pacedChunks({ core, resource }: ChargedRequest, chunks: AsyncIterable<Uint8Array>) {
  return core.scheduler?.pace(resource.account, chunks) ?? chunks;
}
