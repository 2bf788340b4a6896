<!-- The libraries of MockApns.java. scripts/test.d/push has Maven copy them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>stentor</groupId>
  <artifactId>mock-apns</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>com.eatthepath</groupId>
      <artifactId>pushy</artifactId>
      <version>0.15.4</version>
    </dependency>
  </dependencies>
</project>
