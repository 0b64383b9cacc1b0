/** The RPC methods for storage classes. The data process serves them. */
import { FEATURES } from '../base/index.ts';
import type { ClassDefinition, ClassEntry, StoreStatus } from '../blocker/index.ts';
import { method, type None } from '../rpc/index.ts';

/** Longer than a command to Ceph's monitors. */
export const CLASS_TIMEOUT_MS = 20_000;
const OPTIONS = { timeoutMs: CLASS_TIMEOUT_MS, idempotent: true, replyBytes: 16 << 10 };

type ByName = { readonly name: string };

export const CLASS_METHODS = {
  checkClassPool: method<ClassDefinition>({ ...OPTIONS, level: FEATURES.classes }),
};

/** See `StoreClasses`. Other nodes cannot call these. */
export const LOCAL_CLASS_METHODS = {
  /** Returns null if the store has only the default class. */
  storeClasses: method<None, readonly ClassEntry[] | null>(OPTIONS),
  classStatus: method<ByName, StoreStatus>(OPTIONS),
  addClass: method<ClassDefinition>(OPTIONS),
  closeClass: method<ByName, number | null>(OPTIONS),
  reopenClass: method<ByName>(OPTIONS),
  /** Returns null if the pool is gone. Other clusters' objects in a large pool make the listing slow. */
  countClassObjects: method<ByName & { limit: number }, number | null>({ ...OPTIONS, timeoutMs: 3_600_000 }),
  removeClass: method<ByName & { closedAt: number }>(OPTIONS),
};
