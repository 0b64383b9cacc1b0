/**
 * Removes what the earlier holders of an account's or a user's name have left, but nothing of its present holder.
 *
 * A node cleans up a name before it adds a user. It may stall after it has found the name vacant, while another node
 * adds the user, so the index owner repeats that check:
 *
 * 1. It reads what the call would remove, and is done if there is nothing.
 * 2. It asks the registry whether the name is still vacant.
 * 3. It removes what it has read.
 *
 * These calls run one at a time. A node that is about to add the user has thus either finished its own cleanup, and
 * step 1 finds nothing, or it waits until step 3 has ended.
 */
import { SerialQueue } from '../../base/index.ts';
import type { Request } from '../calls.ts';
import { type RuleCleanup, revokeRules } from './buckets/rule-cleanup.ts';
import type { ObjectService } from './object-service.ts';

export const CLEANUP_CALLS = [
  'endTenancy',
  'revokeGrantee',
  'revokeShares',
  'changeAccount',
  'changeContainer',
] as const;

type CleanupName = (typeof CLEANUP_CALLS)[number];
export type Cleanup =
  | { [Name in CleanupName]: { readonly name: Name; readonly request: Request<Name> } }[CleanupName]
  /** From level 8 on. Its result has `next`. */
  | { readonly name: 'revokeRules'; readonly request: RuleCleanup };

export interface NameCleanupCalls {
  /**
   * Makes a call only while its account, or the user that it names, is vacant. Returns null otherwise. `changeAccount`
   * and `changeContainer` must only remove headers, or change the quota. Idempotent.
   */
  whileVacant(request: Cleanup): Promise<{ readonly result: unknown } | null>;
}

type VacancyCheck = (name: { readonly account: string; readonly user: string | null }) => Promise<boolean>;

class NameTaken extends Error {}

export class NameCleanup {
  private readonly service: ObjectService;
  private readonly isVacant: VacancyCheck;
  /** The callers' limits on requests in flight bound this queue. */
  private readonly queue = new SerialQueue();

  constructor(service: ObjectService, isVacant: VacancyCheck) {
    this.service = service;
    this.isVacant = isVacant;
  }

  async run(cleanup: Cleanup): ReturnType<NameCleanupCalls['whileVacant']> {
    try {
      return { result: await this.queue.run(() => this.perform(cleanup)) };
    } catch (error) {
      if (error instanceof NameTaken) return null;
      throw error;
    }
  }

  private async perform({ name, request }: Cleanup): Promise<unknown> {
    const { service } = this;
    const { account } = request;
    const confirm = async () => {
      if (!(await this.isVacant({ account, user: 'user' in request ? request.user : null }))) throw new NameTaken();
    };
    if (name === 'endTenancy') return service.posted.endTenancy(request, confirm);
    if (name === 'revokeGrantee') return service.shares.revokeGrantee(request, confirm);
    if (name === 'revokeRules') return revokeRules(service, request, confirm);
    if (name === 'revokeShares') return service.shares.revokeShares(request, confirm);
    const container = name === 'changeContainer' ? request.container : null;
    const found = await service.look({ account, container, name: null });
    const present = (container === null ? found.account : found.container)?.headers ?? {};
    if (!('quota' in request) && !Object.keys(request.headers).some((header) => header in present)) return null;
    await confirm();
    return name === 'changeAccount' ? service.changeAccount(request) : service.changeContainer(request);
  }
}
