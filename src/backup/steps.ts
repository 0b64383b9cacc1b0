/** The progress of an operation that consists of several transfers. */
import type { TargetContext } from './context.ts';

/** Returns a function that makes the context of one transfer. Its progress adds to that of the others. */
export function stepsOf<Context extends TargetContext>(context: Context): () => Context {
  let doneBytes = 0;
  return () => {
    let ownBytes = 0;
    const onProgress: TargetContext['onProgress'] = (progress) => {
      const addedBytes = Math.max(0, progress.doneBytes - ownBytes);
      ownBytes += addedBytes;
      doneBytes += addedBytes;
      context.onProgress?.({ ...progress, doneBytes, totalBytes: null });
    };
    return { ...context, onProgress };
  };
}
