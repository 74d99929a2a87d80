# JNA finds classes, fields and methods by their names, and reads the order of a structure's fields from an annotation.
-keep class com.sun.jna.** { *; }
-keep class syncdaemon.ffi.** { *; }
-keepattributes RuntimeVisibleAnnotations

# Android has no AWT, which JNA uses only for windows.
-dontwarn java.awt.**
