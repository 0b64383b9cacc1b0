/** Planted bugs of the multipart scenario. Each omits a part of the rule for multipart uploads in ADR 16. */

import type { checkCompletion } from '../../../src/objects/index/multipart/upload-steps.ts';
import { uploadKey, uploadOf } from '../../../src/objects/multipart/records.ts';
import { type Bug, whenOpen } from '../table/bugs.ts';

const replaceCheck = (plant: (check: typeof checkCompletion) => typeof checkCompletion) =>
  whenOpen(({ service: { multipart } }) =>
    Object.assign(multipart, { checkCompletion: plant(multipart.checkCompletion) }),
  );

export const BUGS: readonly Bug[] = [
  {
    name: 'multipart-completes-with-a-replaced-part',
    mistake: 'the last step of a completion does not check that the parts are still those that it used',
    seed: 1,
    caughtBy: 'upload-ends-once',
    hooks: replaceCheck((check) => (step, key) => {
      const revision = uploadOf(step.get(uploadKey(key)))?.revision ?? 0;
      return check(step, { ...key, revision });
    }),
  },
  {
    name: 'multipart-completes-an-ended-upload',
    mistake: 'a completion commits although another request has completed or aborted the upload',
    seed: 1,
    caughtBy: 'upload-ends-once',
    hooks: replaceCheck((check) => (step, key) => (step.get(uploadKey(key)) === null ? null : check(step, key))),
  },
  {
    name: 'multipart-parts-are-never-removed',
    mistake: 'the parts of an upload that has ended stay for ever',
    seed: 1,
    caughtBy: 'index-is-consistent',
    hooks: whenOpen(({ service: { uploadCleanup } }) => Object.assign(uploadCleanup, { clear: async () => undefined })),
  },
];
