/** Moves the rows that the user drags onto a folder's row, or onto a folder of the breadcrumb. */
import { useLayoutEffect } from 'preact/hooks';
import { toastError } from '../../../web/ui.ts';
import { folderAt, markTarget } from '../drop-targets.ts';
import { baseName, type Entry, keyOf, type Place, parentOf } from '../places.ts';
import type { Access } from '../sharing/place-access.ts';
import { refuseDuringUpload } from '../uploads/state.ts';
import { planTransfer } from './transfer-dialogs.tsx';

const DRAG_TYPE = 'application/x-archipelago-items';

/** A drag from another tab has the type, but no entries here. */
let dragged: readonly Entry[] = [];

export function startDrag({ dataTransfer }: DragEvent, entries: readonly Entry[]): void {
  dragged = entries;
  dataTransfer!.clearData();
  dataTransfer!.setData(DRAG_TYPE, '');
  dataTransfer!.effectAllowed = 'move';
}

async function moveDragged(open: Place, folder: Place): Promise<void> {
  refuseDuringUpload(dragged);
  const steps = dragged.map((entry) => ({ entry, name: baseName(entry) }));
  // The user has not seen the readers of a subfolder, so the move asks if it has more.
  const shownFolder = folder.name.length < open.name.length ? folder.name : open.name;
  await planTransfer({ verb: 'Move', folder, steps, shownFolder });
}

export function useRowDrops(open: Place, access: Access): void {
  useLayoutEffect(() => {
    const accepts = (folder: Place) =>
      access.canWrite(folder) &&
      dragged.some((entry) => keyOf(parentOf(entry)) !== keyOf(folder)) &&
      !dragged.some((entry) => entry.isFolder && keyOf(folder).startsWith(keyOf(entry)));
    const handle = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes(DRAG_TYPE)) return;
      const found = folderAt(event);
      const target = found !== null && accepts(found.folder) ? found : null;
      markTarget(event.type === 'drop' ? undefined : target?.element);
      if (target === null) return;
      event.preventDefault();
      if (event.type !== 'drop') return;
      moveDragged(open, target.folder).catch(toastError);
    };
    const end = () => {
      dragged = [];
      markTarget();
    };
    const mounted = new AbortController();
    const { signal } = mounted;
    for (const type of ['dragenter', 'dragover', 'drop'] as const) document.addEventListener(type, handle, { signal });
    document.addEventListener('dragend', end, { signal });
    return () => mounted.abort();
  });
}
