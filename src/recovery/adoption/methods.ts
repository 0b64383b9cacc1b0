/** The job that plans an adoption, and the methods that the control process serves for it. */
import type { DataMethods } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { None } from '../../rpc/index.ts';
import type { FlatPlan } from './adoption.ts';

/** The registry entries or plan items in one message, which take a few milliseconds to encode. */
export const BATCH_ITEMS = 250;

const ADOPTION_PARENT = {
  /** Returns the next entries of one registry state, and none after the last. */
  nextEntries: jobMethod<None, { key: string; base64: string }[]>(),
  callDataProcess: jobMethod<{ name: keyof DataMethods; parameters: unknown }, unknown>(),
  planned: jobMethod<{ list: string; items: unknown[] }>(),
  /** A notice that only resets the watchdog. */
  storeResponded: jobMethod<None>(),
};

export type AdoptionParentMethods = typeof ADOPTION_PARENT;

/** The lists in the result are empty. Their items precede it, as calls of `planned`. */
export const ADOPTION_JOB: JobKind<{ config: NodeConfig }, FlatPlan, AdoptionParentMethods> = {
  name: 'adoption',
  parent: ADOPTION_PARENT,
};
