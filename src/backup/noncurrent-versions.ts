/** Detects a versioned bucket in which pruning frees no space. */
import { describeNoncurrentVersions } from '../api/text/noncurrent-versions.ts';
import type { Transport } from './target/transport.ts';

/** Returns at most one warning. */
export async function noncurrentVersionWarnings(target: Transport): Promise<string[]> {
  const state = await target.noncurrentVersions?.();
  if (!state) return [];
  const { problem, remedy } = describeNoncurrentVersions(state);
  return [`the bucket of ${target.name} ${problem}; ${remedy}`];
}
