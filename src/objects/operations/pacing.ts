/** The long work of a request, in steps that other accounts can pass. See `AccountScheduler`. */
import type { Resource } from '../auth/authorize.ts';
import { confirmAuthorized, type ObjectCore, type RequestContext } from './context.ts';

export interface ChargedRequest {
  readonly core: Pick<ObjectCore, 'scheduler' | 'origin'>;
  readonly resource: Pick<Resource, 'account'>;
}

export const payerOf = ({ core, resource }: ChargedRequest): string => core.origin?.payer ?? resource.account;

/** Must precede expensive work that follows other I/O than an index call, such as the parsing of a body. */
export const takeTurn = (request: ChargedRequest) => request.core.scheduler?.turns.next(payerOf(request));

/** Calls `readPage` until it returns false. Only a few listings of an account hold more than one page in memory. */
export async function readPages(request: ChargedRequest, readPage: () => Promise<boolean>): Promise<void> {
  if (!(await readPage())) return;
  const readRest = async () => {
    while (await readPage());
  };
  await (request.core.scheduler?.runLong('longListing', payerOf(request), readRest) ?? readRest());
}

/** A request with more targets than this waits for the account's earlier ones, and is then authorized again. */
const MAX_UNQUEUED_TARGETS = 16;

export function runBulkChange<Result>(context: RequestContext, targets: number, change: () => Promise<Result>) {
  const { scheduler } = context.core;
  if (scheduler === undefined || targets <= MAX_UNQUEUED_TARGETS) return change();
  return scheduler.runLong('longChange', payerOf(context), () => confirmAuthorized(context).then(change));
}

/** For the source of a copy or a verification, whose rate no client connection limits. A disconnect ends it. */
export async function* pacedChunks(request: ChargedRequest, chunks: AsyncIterable<Uint8Array>) {
  const { scheduler, origin } = request.core;
  for await (const chunk of scheduler?.pace(payerOf(request), chunks) ?? chunks) {
    origin?.keepAlive();
    yield chunk;
  }
}
