/**
 * Verifies that a multipart upload is either completed or aborted, once, and with the parts that it had at that moment.
 * Does not verify the content of the object.
 */
import { Violation } from './checker.ts';

const NAME = 'upload-ends-once';

/** The acknowledged requests that raced for one upload. All completions listed the same parts. */
export interface UploadRace {
  /** The version of the object with the ETag of those parts, or null if there is none. */
  readonly storedVersion: number | null;
  /** The version in the response to each completion. */
  readonly completions: readonly number[];
  readonly isAborted: boolean;
  /** A listed part was replaced by one with other content. That is possible only before the upload ends. */
  readonly isPartReplaced: boolean;
}

export function checkUploadRace(id: string, { storedVersion, completions, isAborted, isPartReplaced }: UploadRace) {
  if (completions.some((version) => version !== storedVersion))
    throw new Violation(NAME, `upload ${id} was completed as versions ${completions}, but ${storedVersion} is stored`);
  if (storedVersion === null) return;
  if (isAborted) throw new Violation(NAME, `upload ${id} was both aborted and completed`);
  if (isPartReplaced) throw new Violation(NAME, `upload ${id} was completed with a part that had been replaced`);
}
