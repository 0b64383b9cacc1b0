/** The pages, in the order of the navigation. */
import type { ComponentType } from 'preact';
import type { IconName } from '../../web/ui.ts';
import { FilesPage } from './browse/page.tsx';

interface PageEntry {
  /** One segment. The page also gets the paths below it. */
  readonly path: string;
  readonly view: ComponentType;
  readonly link?: { readonly text: string; readonly icon: IconName };
  /** Returns false if the page is of no use to this user or key. */
  isAllowed?(): boolean;
}

export const PAGES: readonly PageEntry[] = [
  { path: '/files', view: FilesPage, link: { text: 'Files', icon: 'folder' } },
];
