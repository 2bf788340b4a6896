// Cuts the chosen picture to a small square, and puts it into the form. Photos are too large for a profile.
const PIXELS = 192;
const chooser = document.getElementById("file");

document.getElementById("chooser").hidden = false;

async function fillField() {
  const field = chooser.form.elements.picture;
  field.value = "";
  chooser.setCustomValidity("");
  if (chooser.files.length === 0) return;
  try {
    const picture = await createImageBitmap(chooser.files[0]);
    const side = Math.min(picture.width, picture.height);
    const canvas = Object.assign(document.createElement("canvas"), { width: PIXELS, height: PIXELS });
    const pen = Object.assign(canvas.getContext("2d"), { fillStyle: "white", imageSmoothingQuality: "high" });
    pen.fillRect(0, 0, PIXELS, PIXELS);
    pen.drawImage(picture, (picture.width - side) / 2, (picture.height - side) / 2, side, side, 0, 0, PIXELS, PIXELS);
    field.value = canvas.toDataURL("image/jpeg", 0.85).split(",")[1];
  } catch {
    chooser.setCustomValidity(chooser.dataset.refusal);
    chooser.reportValidity();
  }
}

// A large photo takes a moment, so the form waits for it. A file that is no picture stops the form.
let pending = null;
chooser.addEventListener("change", () => {
  pending = Promise.resolve(pending).then(fillField);
  const own = pending;
  own.then(() => { if (pending === own) pending = null; });
});
chooser.form.addEventListener("submit", async (event) => {
  if (!pending) return;
  event.preventDefault();
  await pending;
  // The browser ignores a request while it is still dispatching this event.
  setTimeout(() => chooser.form.requestSubmit());
});
