import { bucketOf, contains, isFolder, targetOf } from '../paths.ts';
import type { Step } from '../steps.ts';
import type { FileState, View } from '../view.ts';

/** One step, with the states around it. A refused step may have had a part of its effect. */
export interface Transition {
  readonly step: Step;
  readonly isRefused: boolean;
  readonly before: View;
  readonly after: View;
}

/** Returns the files that the step has deleted, replaced or moved away. */
export const departuresOf = ({ before, after }: Transition): [string, FileState][] =>
  [...before.files].filter(([path, { content }]) => after.files.get(path)?.content !== content);

/** Returns the new name of a file that the server has moved. S3 clients copy and delete instead. */
export function renameOf({ step, before, after }: Transition, path: string): string | null {
  if ((step.kind !== 'move' && step.kind !== 'sync') || step.via === 's3' || !step.to) return null;
  if (!contains(step.from, path)) return null;
  const target = targetOf({ from: step.from, to: step.to }, path);
  const hasArrived = after.files.get(target)?.content === before.files.get(path)?.content;
  return hasArrived && after.files.get(path)?.content !== before.files.get(path)?.content ? target : null;
}

/** Returns the move if the CLI or the page has renamed a whole folder within its bucket. */
export function folderRenameOf({ step, isRefused }: Transition): Step<'move'> | null {
  if (step.kind !== 'move' || isRefused || !isFolder(step.from)) return null;
  return ['cli', 'page'].includes(step.via) && bucketOf(step.from) === bucketOf(step.to) ? step : null;
}
