/** Hashes one file at a time. It sends its progress as numbers, and then the result. */
import { type DigestRequest, digestFile } from './digests.ts';

addEventListener('message', ({ data }: MessageEvent<DigestRequest>) => {
  digestFile(data, (fraction) => postMessage(fraction)).then((digests) => postMessage(digests), reportError);
});
