/** Turns what the user has picked or dropped into the sources of uploads. */
import { forEachBounded } from '../../../../base/portable.ts';
import { MAX_UPLOADS, type Source } from './queue.ts';

const PARALLEL_ENTRIES = 16;

export function pickedSource(file: File): Source {
  return { path: file.webkitRelativePath || file.name, bytes: file.size, open: async () => file };
}

/** Must be called during the drop event, after which the browser empties `items`. */
export async function droppedSources({ items }: DataTransfer): Promise<Source[]> {
  const sources: Source[] = [];
  let level: FileSystemEntry[] = [];
  for (const item of items) {
    const [entry, file] = [item.webkitGetAsEntry(), item.getAsFile()];
    if (entry !== null) level.push(entry);
    else if (file !== null) sources.push(pickedSource(file));
  }
  // The queue refuses a longer list, so the rest of a huge tree need not be read.
  while (level.length > 0 && sources.length <= MAX_UPLOADS) {
    const children: FileSystemEntry[][] = [];
    await forEachBounded(level, PARALLEL_ENTRIES, async (entry) => {
      if (sources.length > MAX_UPLOADS) return;
      const found = await (entry.isFile ? fileSource(entry as FileSystemFileEntry) : expandFolder(entry));
      if (Array.isArray(found)) children.push(found);
      else sources.push(found);
    });
    level = children.flat();
  }
  return sources.sort((a, b) => (a.path < b.path ? -1 : 1));
}

async function fileSource(entry: FileSystemFileEntry): Promise<Source> {
  const open = () => new Promise<File | null>((resolve) => entry.file(resolve, () => resolve(null)));
  return { path: entry.fullPath.slice(1), bytes: (await open())?.size ?? 0, open };
}

/** An empty folder becomes a source for its marker, and an unreadable one a source that fails. */
async function expandFolder(folder: FileSystemEntry): Promise<FileSystemEntry[] | Source> {
  const reader = (folder as FileSystemDirectoryEntry).createReader();
  const path = `${folder.fullPath.slice(1)}/`;
  const entries: FileSystemEntry[] = [];
  for (;;) {
    const page = await new Promise<FileSystemEntry[] | null>((resolve) =>
      reader.readEntries(resolve, () => resolve(null)),
    );
    if (page === null) return { path, bytes: 0, open: async () => null };
    if (page.length === 0) break;
    for (const entry of page) entries.push(entry);
  }
  return entries.length > 0 ? entries : { path, bytes: 0, open: async () => new File([], '') };
}
