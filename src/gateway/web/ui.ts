/** The components from which pages are built. */
export * from './components/button.tsx';
export * from './components/copy.tsx';
export * from './components/dialog.tsx';
export * from './components/form.tsx';
export * from './components/icon.tsx';
export * from './components/layout.tsx';
export * from './components/states.tsx';
export * from './components/table.tsx';
export * from './components/text.tsx';
export * from './components/toast.tsx';
