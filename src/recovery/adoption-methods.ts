/** The RPC methods between an adoption process and the control process that has started it. */

import { type DataMethods, ESSENTIAL } from '../cluster/protocol.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { method, type None } from '../rpc/index.ts';
import type { FlatPlan } from './adoption.ts';

/** The registry entries or plan items in one message, which take a few milliseconds to encode. */
export const BATCH_ITEMS = 250;

export const ADOPTION_PROCESS = {
  name: 'the adoption process',
  methods: {
    /** The lists in the response are empty. Their items precede it, as calls of `planned`. */
    plan: method<{ config: NodeConfig }, FlatPlan>(ESSENTIAL),
  },
};

export const ADOPTION_PARENT = {
  name: 'the control process of this node',
  methods: {
    /** Returns the next entries of one registry state, and none after the last. */
    nextEntries: method<None, { key: string; base64: string }[]>(ESSENTIAL),
    callDataProcess: method<{ name: keyof DataMethods; parameters: unknown }, unknown>(ESSENTIAL),
    planned: method<{ list: string; items: unknown[] }>(ESSENTIAL),
  },
};

export type AdoptionProcessMethods = typeof ADOPTION_PROCESS.methods;
export type AdoptionParentMethods = typeof ADOPTION_PARENT.methods;
