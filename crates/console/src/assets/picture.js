// Cuts the chosen picture to a small square, and puts it into the form. Photos are too large for a profile.
const PIXELS = 192;
const chooser = document.getElementById("file");

document.getElementById("chooser").hidden = false;
chooser.addEventListener("change", async () => {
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
});
