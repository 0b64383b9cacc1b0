/** A bucket's trash retention. It is a configuration of its own, so S3's lifecycle requests never see or change it. */
import { DAY_MS } from '../../base/index.ts';
import { decodeRules, encodeRules, shape } from '../buckets/stored-rules.ts';
import type { ConfigurationKind } from '../core/records.ts';

export const MAX_RETENTION_MS = 36_500 * DAY_MS;

export const isRetention = (value: unknown): boolean =>
  Number.isSafeInteger(value) && (value as number) > 0 && (value as number) <= MAX_RETENTION_MS;

const isRule = shape({ retentionMs: isRetention }, 'retentionMs');

export const encodeRetention = (retentionMs: number): string => encodeRules([{ retentionMs }]);

export const decodeRetention = (text: string): number | null =>
  decodeRules<{ retentionMs: number }>('trash', text, isRule)[0]?.retentionMs ?? null;

/** Whether the lifecycle walk deletes in a bucket with these configurations. */
export const deletesByAge = (configurations: Partial<Record<ConfigurationKind, unknown>> | undefined): boolean =>
  configurations?.lifecycle !== undefined || configurations?.lifecycleTrash !== undefined;
