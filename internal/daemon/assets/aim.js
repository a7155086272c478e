// Whether someone is aiming at a listed key. A row that moved then would take a click meant for another
// key, or lose its selection.

// A pointer, focus or selection that merely rests on a list must not hide new keys.
const PAUSE_MS = 10_000;

/** The time until which each means of aiming pauses the lists. */
const pausedUntil = { pointer: 0, finger: 0, focus: 0, selection: 0 };

let pointer = { clientX: 0, clientY: 0 };

/** @type {EventTarget | null} */
let focused = null;

/**
 * @param {keyof typeof pausedUntil} means
 * @param {boolean} aims whether to restart its pause, or else end it
 */
function record(means, aims) {
  pausedUntil[means] = aims ? performance.now() + PAUSE_MS : 0;
}

/** @param {EventTarget | null | undefined} target */
function isInList(target) {
  return target instanceof Node && [...document.querySelectorAll('.keys')].some((list) => list.contains(target));
}

/** @param {Element} element */
function isInView(element) {
  const { top, bottom } = element.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

/** Reports whether the lists of keys must stay as they are. */
export function isAiming() {
  const isOnList = isInList(document.elementFromPoint(pointer.clientX, pointer.clientY));
  const until = Math.max(isOnList ? pausedUntil.pointer : 0, pausedUntil.finger, pausedUntil.focus, pausedUntil.selection);
  return performance.now() < until && [...document.querySelectorAll('.keys .key')].some(isInView);
}

// A wheel counts as a movement, because it can bring a row under a pointer at rest.
for (const type of /** @type {const} */ (['pointermove', 'pointerdown', 'wheel'])) {
  document.addEventListener(type, (event) => {
    pointer = event;
    record('pointer', true);
    record('finger', false);
  }, { passive: true });
}
// A finger causes no event while it aims, so the scrolling before it counts. That cancels its pointer.
// A tap without recent scrolling can still miss its row.
document.addEventListener('pointercancel', () => record('finger', true));
document.addEventListener('focusin', (event) => {
  // Reordering a list gives the focus back to its row, which must not restart the pause.
  if (event.target !== focused) record('focus', isInList(event.target));
  focused = event.target;
});
document.addEventListener('selectionchange', () => {
  const selection = getSelection();
  record('selection', selection?.type === 'Range' && isInList(selection.anchorNode));
});
