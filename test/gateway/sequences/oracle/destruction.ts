/** A step removes only the files that it names and that its user may write, and a move loses no content. */
import { BOX, contains, isFolder, targetOf } from '../paths.ts';
import { ADMIN, Violation } from '../steps.ts';
import { departuresOf, type Transition } from './transition.ts';

export function checkDestruction(transition: Transition, uploaded: ReadonlySet<string>): void {
  const { step, isRefused, after } = transition;
  const contents = new Set(Array.from(after.files.values(), ({ content }) => content));
  for (const [path, { content }] of after.files)
    if (!uploaded.has(content)) throw new Violation('destruction', `${path} has the damaged content '${content}'`);
  if (step.kind.startsWith('upload') && 'content' in step && !isRefused && !contents.has(step.content))
    throw new Violation('destruction', `the upload of ${step.content} has succeeded, but no file has it`);
  for (const [path, { content, writers }] of departuresOf(transition)) {
    if (step.by !== ADMIN && !writers.includes(step.by))
      throw new Violation('destruction', `${step.by} has removed ${path} without write access`);
    if (!mayRemove(transition, path, contents.has(content)))
      throw new Violation('destruction', `${path} (${content}) is gone, although the step has not named it`);
  }
}

/** With `isElsewhere`, another name has the content. */
function mayRemove({ step, before }: Transition, path: string, isElsewhere: boolean): boolean {
  const isTarget = (from: string, to: string) =>
    [...before.files.keys()].some((source) => contains(from, source) && targetOf({ from, to }, source) === path);
  switch (step.kind) {
    case 'upload':
    case 'upload-large':
    case 'upload-static':
    case 'delete':
    case 'restore-version':
    case 'restore-time':
      return contains(step.path, path);
    case 'copy':
      return step.via !== 'page' && isTarget(step.from, step.to);
    case 'move': {
      if (contains(step.from, path)) return isElsewhere;
      // Each request of S3 and Swift names its target. A trash keeps what the CLI replaces.
      const isNamed = step.via !== 'cli' || !isFolder(step.to) || contains(BOX, path);
      return step.via !== 'page' && isNamed && isTarget(step.from, step.to);
    }
    case 'sync': {
      if (step.to) return contains(step.from, path) ? isElsewhere : isTarget(step.from, step.to);
      // An empty source needs a confirmation.
      const hasSource = [...before.files.keys()].some(
        (name) => contains(step.path, name) && !contains(step.from, name),
      );
      return hasSource && contains(step.from, path);
    }
    default:
      return false;
  }
}
