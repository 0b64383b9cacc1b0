/** The browser's file chooser. Its input belongs to no page, because the page can change while the user chooses. */
import type { Source } from './queue.ts';
import { pickedSource } from './sources.ts';

const input = Object.assign(document.createElement('input'), { type: 'file', hidden: true });
document.body.append(input);

/** `onChosen` is not called if the user cancels. */
export function choose(kind: 'file' | 'files' | 'folder', onChosen: (sources: Source[]) => void): void {
  input.multiple = kind === 'files';
  input.webkitdirectory = kind === 'folder';
  input.onchange = () => onChosen([...input.files!].map(pickedSource));
  // Otherwise the same choice would not be a change.
  input.value = '';
  input.click();
}

/** A page cannot close an open chooser, so its result is ignored instead. */
export function cancelChoice(): void {
  input.onchange = null;
}
